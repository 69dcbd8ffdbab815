// Package fallback keeps rate limits while their Redis does not answer.
//
// An equal part of the limit for each of a region's n nodes suits only a customer whose checks are spread evenly. A kept-alive
// connection does not spread them, so its customer would be denied within the limit. The whole limit on each node admits n times too much.
// Token buckets and sliding logs with a key and onStoreFailure: local therefore follow four rules (outage.KeptWhole has the exceptions):
//
//  1. Each node decides at once, from the whole limit in its memory. It asks nobody.
//  2. Within 100 ms it tells the region's other nodes what it has admitted, and they charge that, into debt if need be.
//     A message holds the 1,000 heaviest subjects, and the rest wait. It has only final charges, so an undo stays local.
//     It is sent once: a repeat could charge twice, whereas a loss only admits more.
//  3. Other regions still borrow this region's share, from the nodes' equal parts. Those have other keys than the whole limit,
//     so that a customer of a healthy region is not denied.
//  4. Nothing is written back. When Redis answers again, it decides.
//
// Concurrency limits follow the same rules, but tell each take, renewal and release by its holder's name, within 5 ms.
// A Release waits until the other nodes have heard of it, except for cluster.Laggards.
// It also frees a slot in an equal part.
//
// Memory ignores learned homes. A limit with a fixed home in another region is kept here only if that home has failed; see cluster.HomeHealth.
// All other local limits keep the equal parts.
//
// A fifth rule is for onStoreFailure: closed, and is applied in regional/slow_store.go:
//
//  5. A check waits for a slow Redis as long as it would for another region, and within its caller's deadline.
//     It is denied at once only when the shard has been down for that long. Shadows and markers never wait.
//
// docs/design/bounds.md states what these rules admit at most, and docs/design/buckets.md the alternatives.
package fallback

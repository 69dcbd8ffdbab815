// Package records keeps the usage records of calendar quotas. docs/design/record-life.md draws
// the states and the copies that this comment describes.
//
// # Copies
//
// A record is one customer's usage of one meter in one period. Each region's Redis has a copy, and
// so has the ledger in PostgreSQL. A record counts what each writer has spent and returned. Counts
// only grow, so copies merge by maximum, and any message can be lost, late or repeated.
//
// # A check
//
// One script charges the region's copy. [Keeper.Checked] then has the change spread in the
// background: straight to the ledger if it is routine, and otherwise to all regions first.
//
// The script admits at most the region's fraction of what was left when all regions last agreed.
// Beyond that, package decide charges first, shows the charge to every region, and takes it back
// unless the total fits. Of two regions that want the last unit, at least one sees the other's charge.
//
// # Without Redis
//
// The node becomes a writer. Package held keeps its charges in memory and gives them to the other
// copies. A Settle or Refund cannot go that way, because only a marker in Redis recognises its
// repeat. Package corrections holds it until Redis is back, and every reader adds the held sums.
//
// # Packages
//
// A package imports only those on earlier lines. This one wires them, and starts and stops them.
//
//	queue        batches of background jobs, one per record
//	known        all that the node remembers of a record; it makes no calls
//	copies       the calls to Redis, the other regions and the ledger
//	leases       admits a busy subject's checks from memory, and adds up their costs
//	neighbours   tells other nodes what this one holds, and asks what they remember
//	spread       chooses a changed record's next step, and syncs and reports it
//	held         decides checks without Redis, and returns their usage to it
//	corrections  applies or holds Settle, Refund and the return of a denied check; resets
//	decide       decides checks near the limit
//	recovery     finds the usage that Redis has lost, or that a crashed node has left in it
package records

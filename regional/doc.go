// Package regional decides the checks of one node.
//
// A check passes through these stages:
//
//	identify  customer.go, block.go  add the customer's attributes, and end a blocked request
//	plan      plan.go                find the limits of the request, and what each is charged where
//	flood     flood.go               decide a limit that keeps denying first, and from memory
//	charge    charge.go              take the costs from the region's store, a lease or a key's home region
//	borrow    bucket.go              fetch what a bucket lacks from the other regions
//	line      line.go                charge the buckets that the check may wait for, and find its turn
//	fallback  fallback.go            apply onStoreFailure where a store did not answer; slow_store.go waits for it first
//	undo      undo.go                return the costs when one limit denies
//	answer    answer.go              build the verdicts, metrics and log lines
//
// check.go runs the stages. They reach limits through the algorithm interface, which
// bucket.go, set.go, slots.go and quota.go implement, and know the meters and overflows of quotas.
//
// A token bucket is divided into one part per region. No part holds more than its
// share, and a token leaves one part before it is spent or enters another, so a lost
// message loses tokens and never duplicates them. A region that alone uses a bucket
// comes to hold all of it; see docs/design/buckets.md. Sliding logs, concurrency limits and
// very small buckets have a home region that decides alone. A quota is a record of
// usage that all regions merge; internal/records says why it cannot be overspent.
//
// The API calls four kinds of region a home. Unexported names say which one they mean:
//
//	hashed home   keeps a limit that cannot be divided; a hash of the key selects it
//	chosen home   keeps a customer's limits whole; the directory names it
//	learned home  holds all of a divided bucket while no other region uses it
//	decider       decides the checks near the end of a quota; a hash of the key selects it
//
// A fixed home is a hashed or a chosen one. Packages home and homes are about learned homes only.
//
// docs/guarantees.md lists the effect of each failure.
//
// This package is kept for existing programs and gains no exported names. New programs use
// package middleware or embedded, or the RPC API.
package regional

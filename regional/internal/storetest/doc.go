// Package storetest holds the limiter's tests that need a real Redis Cluster: the scripts against the
// store in memory, and a slot that moves. The tests of package regional are simulations, and need no servers.
package storetest

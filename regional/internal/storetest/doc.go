// Package storetest holds the limiter's tests that need real servers: the scripts against the store in memory, a slot that
// moves, and a record's fields in each of its copies. The tests of package regional are simulations, and need no servers.
package storetest

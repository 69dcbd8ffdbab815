// Package compat tests the current binary against the released one: flags, routes,
// metrics, stored data and clusters of both versions. `make compat` builds the two
// binaries and runs these tests, which need the build tag compat.
package compat

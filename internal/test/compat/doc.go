// Package compat tests the current binary against a released one: flags, routes,
// metrics, stored data and clusters of both versions. `make compat` builds the two
// binaries and runs these tests once per release. They need the build tag compat,
// those for releases with calendar quotas also the tag quotas, those for releases
// with customers, receipts and journals the tag customers, and those from 0.4.0 on the tag homes.
package compat

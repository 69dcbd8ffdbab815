# Source this file. make build and make test compile with the same flags, and so share their compiled packages.
#
# The gcflags only shorten a cold build: no debug data, and one compiler thread per package, except for the largest one.
GOFLAGS="$(go env GOFLAGS) -trimpath '-gcflags=all=-dwarf=false -c=1' -gcflags=github.com/redis/go-redis/v9=-dwarf=false"
export GOFLAGS CGO_ENABLED=0

#!/usr/bin/env bash
# lint.sh VERSION: go vet, gofmt, conditions.sh, luacheck and golangci-lint of that version, built into
# bin/ when neither PATH nor GOPATH has it (about two minutes, once).
set -euo pipefail
cd "$(dirname "$0")/.."
version=$1
# The tools spend much of their time on garbage collection.
export GOGC=400

unformatted=$(gofmt -l .)
if [ -n "$unformatted" ]; then
	echo "not gofmt-ed:" >&2
	echo "$unformatted" >&2
	exit 1
fi
. scripts/need.sh
need luacheck lua-check
(cd lua && luacheck --quiet {common,lend,move,routine,turn}.lua {bucket,home,record,take,update,visit}*.lua)
scripts/conditions.sh
go vet -tags compat,quotas,customers,homes,networks,lockouts,leases,inclusions,interop ./...
go -C deploy/helm vet -tags interop ./...
go -C clients/frameworks/go vet -tags nomsgpack ./...

linter=
for candidate in golangci-lint "$(go env GOPATH)/bin/golangci-lint" "$PWD/bin/golangci-lint"; do
	if "$candidate" version 2>/dev/null | grep -qF "has version $version "; then
		linter=$candidate
		break
	fi
done
if [ -z "$linter" ]; then
	echo "lint: building golangci-lint $version" >&2
	# Its dependencies are its own, not this module's.
	# The flags only shorten the build.
	GOFLAGS="-trimpath '-gcflags=all=-dwarf=false -c=1'" GOBIN=$PWD/bin go install -ldflags=-s "github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v$version"
	linter=$PWD/bin/golangci-lint
fi
"$linter" run
(cd clients/frameworks/go && "$linter" run --build-tags nomsgpack)
cd deploy/helm
exec "$linter" run

#!/usr/bin/env bash
# compat.sh [go test flags] fails if the working tree breaks programs of the last release, or data of any release.
# docs/testing.md lists the checks. Each one runs even if an earlier one failed.
# compat.sh record writes the recording of the last release, from its binary.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/need.sh
. scripts/interop/programs.sh

need_backends
need nginx nginx-light
need haproxy haproxy
need caddy caddy
need curl curl
need jq jq
use envoy traefik

read -r _ version _ commit < <(grep -m 1 '^## [0-9].*(commit ' CHANGELOG.md | tr -d '()')
source=$(release_source "$commit")
module=$(go list -m)

tmp=$(mktemp -d)
trap 'wait; rm -rf "$tmp"' EXIT
PATH=$PWD/bin:$PATH

# binaries [go test flags] runs the tests of internal/test/compat.
binaries() {
	go build -buildvcs=false -ldflags=-s -o bin/test/ ./cmd/weir &&
		build_release "$commit" "$tmp/weir" &&
		CI=true go test -vet=off -parallel 6 -count=1 -timeout 20m -tags compat ./internal/test/compat "$@" \
			-args -current "$PWD/bin/test/weir" -released "$tmp/weir" -version "$version" -source "$source"
}

protos() { buf breaking proto --against "$source/proto" --config '{"version": "v1", "breaking": {"use": ["FILE"]}}'; }

go_api() {
	local changes
	apidiff -m -w "$tmp/current.api" "$module" || return
	(cd "$source" && apidiff -m -w "$tmp/release.api" "$module") || return
	# apidiff exits with 0 whatever it finds.
	changes=$(apidiff -m -incompatible "$tmp/release.api" "$tmp/current.api" 2> >(grep -v '^Ignoring internal package' >&2) |
		sed -E -f scripts/moved.sed) || return
	[ -z "$changes" ] || { echo "$changes" && false; }
}

clients() { scripts/clients.sh compat "$source"; }

status=0

# check NAME [ARGUMENT...] runs one check.
check() {
	if "$@"; then
		echo "compat: $1: compatible with $version"
	else
		echo "compat: $1: FAILED against $version" >&2
		status=1
	fi
}

check_sources() {
	use buf
	GOGC=400 GOBIN=$PWD/bin go install -ldflags=-s golang.org/x/exp/cmd/apidiff@v0.0.0-20261121134650-e1094eeca1b5

	check protos
	check go_api
	check clients
	return $status
}

if [ "${1:-}" = record ]; then
	binaries -run '^TestRecordRelease$' "${@:2}"
	exit
fi

# The tests of binaries mostly wait for servers, so the other checks run beside them.
check_sources >"$tmp/sources.log" 2>&1 &
sources=$!
check binaries -skip '^TestRecordRelease$' "$@"

wait "$sources" || status=1
cat "$tmp/sources.log"
exit $status

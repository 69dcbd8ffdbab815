#!/usr/bin/env bash
# compat.sh COMMIT... [go test flags]: fails if the working tree breaks users of those releases.
# docs/testing.md lists the checks. Each one runs even if an earlier one failed.
# MIXED=ends runs mixed clusters, and the test suites of released clients, only for the oldest and the newest release.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/need.sh
releases=()
while [[ $# -gt 0 && $1 != -* ]]; do
	need_commit "$1"
	releases+=("$1")
	shift
done
[ ${#releases[@]} -gt 0 ] || { echo "usage: compat.sh COMMIT... [go test flags]" >&2 && exit 2; }
[[ ${MIXED:=all} =~ ^(all|ends)$ ]] || { echo "compat: MIXED must be all or ends" >&2 && exit 2; }
need protoc protobuf-compiler libprotobuf-dev
need_backends

tmp=$(mktemp -d)
trap 'wait; rm -rf "$tmp"' EXIT

PATH=$PWD/bin:$PATH
module=$(go list -m)

# prepare_apis makes what the APIs of all releases are compared with.
prepare_apis() {
	# The tools run for seconds, so optimising them would cost more than it saves.
	# protoc-gen-buf-breaking is `buf breaking` without the rest of buf.
	for tool in golang.org/x/exp/cmd/apidiff@v0.0.0-20261121134650-e1094eeca1b5 github.com/bufbuild/buf/cmd/protoc-gen-buf-breaking@v1.75.0; do
		GOGC=400 GOBIN=$PWD/bin go install -gcflags={github.com,cel.dev,buf.build,google.golang.org}'/...=-N -l -dwarf=false' -ldflags='-s -w' "$tool"
	done
	apidiff -m -w "$tmp/current.api" "$module"
}

go_api() {
	local changes
	(cd "$source" && apidiff -m -w "$tmp/release.api" "$module") || return
	# apidiff exits with 0 whatever it finds.
	changes=$(apidiff -m -incompatible "$tmp/release.api" "$tmp/current.api" 2> >(grep -v '^Ignoring internal package' >&2) |
		sed -E -f scripts/moved.sed) || return
	[ -z "$changes" ] || { echo "$changes" && false; }
}

protos() {
	(cd "$source" && protoc -I proto --include_imports -o "$tmp/release.binpb" proto/weir/v1/*.proto) || return
	protoc -I proto --buf-breaking_out="$tmp" proto/weir/v1/*.proto --buf-breaking_opt='{
		"against_input": "'"$tmp/release.binpb"'", "exclude_imports": true, "timeout": 300000000000,
		"input_config": {"version": "v1", "breaking": {"use": ["FILE"]}}}'
}

# leaves_out OLDEST succeeds if MIXED=ends spares $release a costly check, which exists since OLDEST.
leaves_out() { [[ $MIXED == ends && $release != "$1" && $release != "${releases[-1]}" ]]; }

binaries() {
	[ -e "$tmp/weir-$release" ] || build_release "$release" "$tmp/weir-$release" || return
	local tags=compat migrations=("$source"/migrations/*.sql)
	local schema=${#migrations[@]}
	[ "$schema" -lt 4 ] || tags+=,quotas
	[ "$schema" -lt 10 ] || tags+=,customers
	[ "$schema" -lt 16 ] || tags+=,homes
	[ "$schema" -lt 22 ] || tags+=,networks
	[ "$schema" -lt 29 ] || tags+=,lockouts
	[ "$schema" -lt 30 ] || tags+=,inclusions
	[ ! -e "$source/regional/quota_lease.go" ] || tags+=,leases

	# Flags, routes and stored data are checked for every release.
	local tests=.
	if leaves_out "${releases[0]}"; then
		tests='^TestReleased|Survive(An)?Upgrade'
	fi
	CI=true go test -run "$tests" -tags $tags -vet=off -parallel 4 -count=1 ./internal/test/compat "$@" \
		-args -released "$tmp/weir-$release" -schema "$schema" -current "$PWD/bin/test/weir"
}

clients() {
	: "${oldest_clients:=$release}"
	if leaves_out "$oldest_clients"; then
		scripts/clients.sh compat "$source" without-suites
	else
		scripts/clients.sh compat "$source"
	fi
}

status=0
oldest_clients=

# check NAME [ARGUMENT...] runs one check against $release.
check() {
	if "$@"; then
		echo "compat: $1: compatible with ${release:0:7}"
	else
		echo "compat: $1: FAILED against ${release:0:7}" >&2
		status=1
	fi
}

check_apis() {
	prepare_apis
	for release in "${releases[@]}"; do
		source=$(release_source "$release")
		check go_api
		check protos
	done
	return $status
}

# in_idle_time COMMAND... starts a background job at a low priority. The tests mostly wait for servers, and it must not slow those.
in_idle_time() {
	(
		renice -n 10 -p "$BASHPID" >/dev/null || true
		"$@"
	) &
}

go build -buildvcs=false -ldflags=-s -o bin/test/ ./cmd/weir
in_idle_time check_apis >"$tmp/apis.log" 2>&1
apis=$!
for i in "${!releases[@]}"; do
	release=${releases[i]}
	next=${releases[i + 1]:-}
	source=$(release_source "$release")
	[ -z "$next" ] || in_idle_time build_release "$next" "$tmp/weir-$next"
	build=$!
	check binaries "$@"
	[ ! -d "$source/clients" ] || check clients
	[ -z "$next" ] || wait "$build" || status=1
done
wait "$apis" || status=1
cat "$tmp/apis.log"
exit $status

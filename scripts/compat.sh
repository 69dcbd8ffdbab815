#!/usr/bin/env bash
# compat.sh COMMIT... [go test flags]: fails if the working tree breaks users of those releases.
# docs/testing.md lists the checks. Each one runs even if an earlier one failed.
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
need protoc protobuf-compiler libprotobuf-dev
need_backends

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

# The tools run for seconds, so optimising them would cost more than it saves.
# protoc-gen-buf-breaking is `buf breaking` without the rest of buf.
for tool in golang.org/x/exp/cmd/apidiff@v0.0.0-20261121134650-e1094eeca1b5 github.com/bufbuild/buf/cmd/protoc-gen-buf-breaking@v1.75.0; do
	GOGC=400 GOBIN=$PWD/bin go install -gcflags={github.com,cel.dev,buf.build,google.golang.org}'/...=-N -l -dwarf=false' -ldflags='-s -w' "$tool"
done
PATH=$PWD/bin:$PATH

# What all releases are compared with is made once.
module=$(go list -m)
apidiff -m -w "$tmp/current.api" "$module"
go build -buildvcs=false -ldflags=-s -o bin/test/ ./cmd/weir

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

binaries() {
	build_release "$release" "$tmp/weir-released" || return
	local tags=compat migrations=("$source"/migrations/*.sql)
	local schema=${#migrations[@]}
	[ "$schema" -lt 4 ] || tags+=,quotas
	[ "$schema" -lt 10 ] || tags+=,customers
	[ "$schema" -lt 16 ] || tags+=,homes
	CI=true go test -tags $tags -vet=off -parallel 4 -count=1 ./internal/test/compat "$@" \
		-args -released "$tmp/weir-released" -schema "$schema" -current "$PWD/bin/test/weir"
}

clients() { scripts/clients.sh compat "$source"; }

status=0
for release in "${releases[@]}"; do
	source=$(release_source "$release")
	checks=(go_api protos binaries)
	[ ! -d "$source/clients" ] || checks+=(clients)
	for check in "${checks[@]}"; do
		if "$check" "$@"; then
			echo "compat: $check: compatible with ${release:0:7}"
		else
			echo "compat: $check: FAILED against ${release:0:7}" >&2
			status=1
		fi
	done
done
exit $status

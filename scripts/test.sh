#!/usr/bin/env bash
# test.sh [long] [simulations|servers] brings up what the tests need, then runs them through
# testrun: the simulations, the tests on servers, or both. What is missing is installed where this
# user may (root on Debian); otherwise the message says what to install.
# Without long, it leaves out the tests in long-tests.txt, and those that compile Helm.
set -euo pipefail
cd "$(dirname "$0")/.."
[[ $* =~ ^(long)?\ ?(simulations|servers)?$ ]] || { echo "usage: scripts/test.sh [long] [simulations|servers]" >&2 && exit 2; }
length=${BASH_REMATCH[1]}
phase=${BASH_REMATCH[2]}

. scripts/need.sh

command -v go >/dev/null || { echo "test: Go is missing; install the version that go.mod names (https://go.dev/dl) and run this again" >&2; exit 1; }
. scripts/goflags.sh
# The race detector would wait a second at the end of each package.
export GORACE="atexit_sleep_ms=0 ${GORACE:-}"
# The same commit draws the same cases. A plain go test, and make soak, draw new ones.
export RAPID_SEED=${RAPID_SEED:-1}
# -count=1: a cached result says nothing about a server that was started a second ago.
# -vet=off: make lint runs every analyser.
flags=(-count=1 -timeout 80m -vet=off)
# CI runs the simulations beside make test, which would replace their kept binaries.
[ "$phase" = simulations ] || flags+=(-toolexec "'$PWD/scripts/toolexec.sh'")
without_long=(-skip "$(awk '/^Test/ { gsub("/", "$/^", $1); print "^" $1 "$" }' scripts/long-tests.txt | paste -sd '|' -)")
if [ "$length" = long ]; then
	chart=(-C deploy/helm "${flags[@]}" ./...)
else
	chart=(-C deploy/helm "${flags[@]}" ./smoke)
	flags+=("${without_long[@]}")
fi

# Simulations and generated spreadsheets need no servers and have no real deadlines.
# They run at a low priority, in the time that the other tests spend waiting.
simulations=(./regional ./internal/test/lives ./internal/control/customers/sheet)
simulation_runs=("${flags[@]}" -exec nice "${simulations[@]}")
# Many of the others wait for servers, so more run at once than the machine has cores. The two numbers
# multiply, and with too many, a healthy server waits for the CPU until its peers give up on it.
cores=$(getconf _NPROCESSORS_ONLN)
packages_at_once=$((cores / 2 + 2))
# The tests of a package share 99 ports.
server_flags=("${flags[@]}" -parallel $((cores < 6 ? cores + 2 : 8)))
cgo=0
if [ "$length" = long ]; then
	# The race detector links against libc.
	need gcc gcc libc6-dev
	export WEIR_TEST_ALL_SEEDS=true
	cgo=1
	# A simulated Redis runs one script at a time, so the detector could find nothing in its interpreter.
	race=(-race -gcflags=github.com/yuin/gopher-lua/...=-race=false)
	# The detector makes a simulation five times slower, so it repeats only the cases and seeds of make test.
	simulation_runs+=(--and "${flags[@]}" "${race[@]}" "${without_long[@]}" -exec 'env -u WEIR_TEST_ALL_SEEDS nice' "${simulations[@]}")
	# Only the detector needs cgo, so the programs that tests build share their packages with make build.
	server_flags=("${flags[@]}" "${race[@]}" -exec 'env CGO_ENABLED=0')
fi
if [ "$phase" = simulations ]; then
	need_backends
	exec go run ./internal/test/testenv/cmd/testrun "${simulation_runs[@]}"
fi

# Programs are installed while Go downloads and compiles.
{
	need_backends
	need nginx nginx-light
	need haproxy haproxy
	need caddy caddy
	need promtool prometheus
	need pgbouncer pgbouncer
	command -v chromium >/dev/null || need chromium-headless-shell chromium-headless-shell
	need openssl openssl
	need curl curl
	need jq jq
	need python3 python3
} &
programs=$!
# The tests find this build of weir up to date; see guide.Install.
GOGC=400 GOBIN=$PWD/bin/test go install -buildvcs=false -ldflags=-s ./cmd/weir ./internal/test/testenv/cmd/testrun
wait "$programs"

others=$(go list -e ./... | grep -vxF "$(go list -e "${simulations[@]}")")
# The slowest packages start first, so that none runs alone at the end.
real_time=(./internal/app ./cmd/weir ./gateway ./internal/test/month ./embedded/inprocess ./middleware ./usage ./lua ./migrations ./regional/internal/storetest $others)
runs=("${server_flags[@]}" -p $packages_at_once "${real_time[@]}" --and "${chart[@]}")

# The compiler must not compete with real deadlines. The run itself reports what does not build.
build() { go test "$@" -exec true &>/dev/null || true; }
echo "building the tests"
build "${chart[@]}"
CGO_ENABLED=$cgo build "${server_flags[@]}" ./...
if [ "$phase" != servers ]; then
	[ "$length" != long ] || build "${flags[@]}" "${simulations[@]}"
	runs+=(--and "${simulation_runs[@]}")
fi
bin/test/testrun "${runs[@]}"

#!/usr/bin/env bash
# The processor time that a check costs, beside envoyproxy/ratelimit: first with three limits, then with one.
# Prints the tables of docs/benchmarks.md; takes about 10 minutes once both are built, or 16 with RELEASE.
# ONLY=three or ONLY=one selects one.
# RUNS=5 is how often three limits are measured, for a median and a range.
# "speed.sh regions" measures three ratelimits and three regions instead. Each run takes about 100 s, or 170 s with RELEASE.
# "speed.sh envoy" measures both through a real Envoy instead, in little over a minute.
# "speed.sh app" measures Envoy with ratelimit, weir proxy, and a node with --app before an app, in two minutes. FOR=3s is one turn.
# RELEASE=3a074db compares each of Weir's rows with that commit, and fails if one needs over 10 % more CPU.
[[ $# = 0 || $* = regions || ($* = app && -z ${RELEASE:-}) || ($* = envoy && -z ${RELEASE:-}${RUNS:-}) ]] || { echo "usage: [RELEASE=COMMIT] [RUNS=5] $0 [regions], $0 app, or $0 envoy" >&2; exit 2; }
cd "$(dirname "$0")/.."
export DEADLINE=${DEADLINE:-10s}
. chaos/processes.sh
. bench/ratelimit.sh

limit 100000 Minute
echo 'policies: [{id: monthly, key: [tenant], algorithm: quota, limit: 1000000000, period: month, onStoreFailure: open}]' >"$logs/quota.yaml"
# The counterpart of the plan in speed_plan.go.
cat >"$logs/runtime/ratelimit/config/plan.yaml" <<EOF
domain: plan
descriptors:
  - { key: remote_address, rate_limit: { unit: minute, requests_per_unit: 120000 } }
  - { key: rate, rate_limit: { unit: minute, requests_per_unit: 60000 } }
  - { key: quota, rate_limit: { unit: month, requests_per_unit: 1000000 } }
EOF

if [ "${1:-}" = regions ]; then
	need_postgres
	[ -z "${RELEASE:-}" ] || build_release "$RELEASE" "$logs/released"
	for name in ratelimit-{1..3}; do
		start_ratelimit "$name" "$(lab redis "$name-redis")"
		servers+=(-ratelimits "${grpc[$name]}" -ratelimit-pids "$(lab pid "$name")" -redis-pids "$(lab pid "$name-redis")")
	done
	machine
	experiment speed-regions "${servers[@]}" ${RELEASE:+-release-name "$RELEASE" -release-weir "$logs/released"}
	exit
fi

redis=$(lab redis redis)
start_ratelimit ratelimit "$redis"
if [ "${1:-}" = app ]; then
	need_postgres
	. scripts/interop/programs.sh
	use envoy
	machine
	experiment fronts -ratelimit "${grpc[ratelimit]}" -ratelimit-pid "$(lab pid ratelimit)" -redis-pid "$(lab pid redis)"
	exit
fi

start_node node "$redis" --policies "$logs/policies.yaml"
start_node quota "$redis" --policies "$logs/quota.yaml"
start_release "$redis"

machine
if [ "${1:-}" = envoy ]; then
	. scripts/interop/programs.sh
	use envoy
	bin/lab envoy -ratelimit "${grpc[ratelimit]}" -node "${grpc[node]}"
	exit
fi

if [ -n "${RELEASE:-}" ]; then
	sed 's/id: monthly/id: earlier/' "$logs/quota.yaml" >"$logs/released-quota.yaml"
	binary=$logs/released start_node release-quota "$redis" --policies "$logs/released-quota.yaml"
fi
need_postgres
port=$(lab port)
http[empty]=127.0.0.1:$port
grpc[empty]=127.0.0.1:$((port + 1))
lab run empty bin/lab empty -listen "${http[empty]}" -grpc "${grpc[empty]}"
lab ready empty "http://${http[empty]}/"

for name in "${!grpc[@]}"; do servers+=("-$name" "${grpc[$name]}" "-$name-http" "${http[$name]}" "-$name-pid" "$(lab pid "$name")"); done
experiment speed "${servers[@]}" -redis-pid "$(lab pid redis)" ${RELEASE:+-release-name "$RELEASE" -release-weir "$logs/released"}

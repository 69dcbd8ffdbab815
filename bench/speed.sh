#!/usr/bin/env bash
# The processor time that a check costs, beside envoyproxy/ratelimit on the same
# Redis. Prints the table of docs/benchmarks.md; takes two minutes once both are built.
# "speed.sh envoy" measures both through a real Envoy instead, in little over a minute.
# RELEASE=41ce0bc compares each of Weir's rows with that commit, and fails if one needs over 10 % more CPU.
[[ $# = 0 || ($* = envoy && -z ${RELEASE:-}) ]] || { echo "usage: [RELEASE=COMMIT] $0, or $0 envoy" >&2; exit 2; }
cd "$(dirname "$0")/.."
export DEADLINE=${DEADLINE:-10s}
. chaos/processes.sh
. bench/ratelimit.sh

redis=$(lab redis redis)
limit 100000 Minute
echo 'policies: [{id: monthly, key: [tenant], algorithm: quota, limit: 1000000000, period: month, onStoreFailure: open}]' >"$logs/quota.yaml"
start_ratelimit ratelimit "$redis"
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
port=$(lab port)
http[empty]=127.0.0.1:$port
grpc[empty]=127.0.0.1:$((port + 1))
lab run empty bin/lab empty -listen "${http[empty]}" -grpc "${grpc[empty]}"
lab ready empty "http://${http[empty]}/"

for name in "${!grpc[@]}"; do servers+=("-$name" "${grpc[$name]}" "-$name-http" "${http[$name]}" "-$name-pid" "$(lab pid "$name")"); done
bin/lab speed "${servers[@]}" -redis-pid "$(lab pid redis)" ${RELEASE:+-release-name "$RELEASE"}

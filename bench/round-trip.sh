#!/usr/bin/env bash
# The latency of a check with Redis 0, 1 and 2 ms away, beside envoyproxy/ratelimit. Prints a table of docs/benchmarks.md;
# takes two minutes once all are built. Linux only.
#
#	RELEASE=   a commit, such as 055e062, to measure as well
cd "$(dirname "$0")/.."
. chaos/processes.sh
. bench/ratelimit.sh

limit 100000 Minute
machine
for delay in 0ms 1ms 2ms; do
	redis=$(lab redis redis)
	if [ $delay != 0ms ]; then
		far=127.0.0.1:$(lab port)
		lab run far bin/lab delay-redis -listen "$far" -to "$redis" -round-trip $delay
		redis=$far
	fi
	start_node weir "$redis" --policies "$logs/policies.yaml"
	start_release "$redis"
	start_ratelimit ratelimit "$redis"
	bin/lab round-trip ${continued:-} -redis "$redis" -ratelimit "${http[ratelimit]}" -node "${http[weir]}" ${RELEASE:+-release "${http[release]}" -release-name "$RELEASE"}
	continued=-continued
	lab kill $(lab running)
done

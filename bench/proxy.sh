#!/usr/bin/env bash
# weir proxy under a flood, its CPU and latency beside those of nginx, the CPU of a reported cost, and its memory with open streams.
# Prints tables of docs/benchmarks.md; takes five minutes. Linux only, with a ulimit -n of 20,000.
#
#	FOR=5s      the duration of each pass
#	RUNS=5      how often each set-up is measured
#	RATE=1000   requests a second while the latency, or the CPU of a cost, is measured
#	ONLY=cost   selects tables: flood, cost, nginx or streams
#	-other FILE adds the proxy of another build to the table of costs
cd "$(dirname "$0")/.."
export DEADLINE=${DEADLINE:-250ms}
. chaos/processes.sh
need nginx nginx-light
need wrk wrk
need openssl openssl
need_postgres

machine
experiment proxy "$@"

#!/usr/bin/env bash
# What a monthly quota and its usage reports add to the cost of a check. Prints a table of docs/benchmarks.md; takes about half an hour.
#
#	ONLY=REGEXP   only the set-ups whose names match, for example "^three regions$"
#	RATE=1000     checks a second, in all regions together
#	FOR=15s       the duration of a pass, in which each customer checks once
#	RUNS=3        how often each set-up is measured
cd "$(dirname "$0")/.."
export DEADLINE=${DEADLINE:-250ms}
. chaos/processes.sh

need_postgres
machine
experiment usage

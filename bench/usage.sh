#!/usr/bin/env bash
# What a monthly quota and its usage reports add to the cost of a check. Prints a table of docs/benchmarks.md; takes about half an hour.
#
#	ONLY=REGEXP   only the set-ups whose names match, for example "^three regions$"
#	RATE=1000     checks a second, in all regions together
#	FOR=15s       the duration of a pass, in which each customer checks once
#	RUNS=3        how often each set-up is measured
#	RELEASE=      a commit, such as 41ce0bc, to measure instead of the working tree
cd "$(dirname "$0")/.."
export DEADLINE=${DEADLINE:-250ms}
. chaos/processes.sh

need_postgres
[ -z "${RELEASE:-}" ] || build_release "$RELEASE" "$logs/released"
machine
experiment usage ${RELEASE:+-weir "$logs/released"}

#!/usr/bin/env bash
# What a monthly quota and its usage reports add to the cost of a check. Prints tables of docs/benchmarks.md; takes 75 minutes.
#
#	ONLY=REGEXP   only the set-ups whose names match, for example "^three regions$", "period start" or idle
#	RATE=1000     checks a second, in all regions together
#	FOR=15s       the duration of a pass, in which each customer checks once
#	RUNS=3        how often each set-up is measured
#	RELEASE=      the commit that the start of a period is compared with; the last release by default
cd "$(dirname "$0")/.."
export DEADLINE=${DEADLINE:-250ms}
. chaos/processes.sh

need_postgres
if [[ "period start" =~ ${ONLY:-.} ]]; then build_release "${RELEASE:-c78dc77}" "$logs/released"; fi
machine
experiment usage -released "$logs/released"

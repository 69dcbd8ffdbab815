#!/usr/bin/env bash
# What joining regions adds to the cost of a rate limit whose customers each call one region.
# Prints a table of docs/benchmarks.md; takes 13 minutes.
#
#	REGIONS=3,6   the numbers of regions
#	RATE=400      checks a second, in all regions together
#	FOR=30s       the duration of each pass
#	RUNS=3        how often each set-up is measured
#	RELEASE=      a commit, such as 37c41b7, to measure instead of the working tree
cd "$(dirname "$0")/.."
export DEADLINE=${DEADLINE:-250ms}
. chaos/processes.sh

[ -z "${RELEASE:-}" ] || build_release "$RELEASE" "$logs/released"
machine
experiment homes -regions "${REGIONS:-3,6}" ${RELEASE:+-weir "$logs/released"}

#!/usr/bin/env bash
# What more regions add to the cost of a check. Prints the tables of docs/benchmarks.md; takes 30 minutes.
#
#	REGIONS=1,3,6   the numbers of regions
#	ONLY=REGEXP     only the set-ups whose names match, for example ^file$ or idle
#	RATE=400        checks a second, in all regions together; a third of it where checks then time out
#	FOR=30s         the duration of each load
cd "$(dirname "$0")/.."
. chaos/processes.sh

need_postgres
go build -o bin/measure ./bench
cp bin/weir "$logs" # a build during the run must not change it
machine
bin/measure regions "$logs/weir" "${REGIONS:-1,3,6}" "${ONLY:-.}" "${RATE:-400}" "${FOR:-30s}"

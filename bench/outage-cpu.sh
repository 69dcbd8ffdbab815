#!/usr/bin/env bash
# The CPU time that four nodes need for a check while their Redis is down, and while it answers.
# Prints a table of docs/benchmarks.md; takes 90 seconds.
#
#	RATE=2000   checks a second, on all nodes together
#	FOR=5s      the duration of each pass
cd "$(dirname "$0")/.."
. chaos/processes.sh

machine
experiment outage-cpu

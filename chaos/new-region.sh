#!/usr/bin/env bash
# A second region is added, and customers within an hourly limit call both on saturated cores. Prints a table of docs/chaos.md,
# and exits with 1 if a check is denied. Takes 90 seconds. It always runs on processes.
# ONLY=REGEXP selects round trips, and -weir FILE tests another build.
cd "$(dirname "$0")/.."
. chaos/processes.sh
need_postgres

machine
echo 'Nodes run with `--report-interval 15s`.'
experiment new-region "$@"

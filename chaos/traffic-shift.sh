#!/usr/bin/env bash
# The traffic of three regions moves from 60/30/10 to 10/30/60, under limits per second, minute, hour and day.
# Prints a table of docs/chaos.md, and exits with 1 if a check is denied, or the shares follow too slowly.
# Takes six minutes. It always runs on processes. -weir FILE tests another build.
cd "$(dirname "$0")/.."
. chaos/processes.sh
need_postgres

machine
experiment traffic-shift "$@"

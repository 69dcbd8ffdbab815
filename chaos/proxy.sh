#!/usr/bin/env bash
# Floods, costs, streams and idle connections through both forms of the proxy, with default flags. The app counts what passes.
# Prints two tables of docs/chaos.md, and exits with 1 if a bound is broken. Takes seven minutes.
# It always runs on processes. Linux only, with a ulimit -n of 20,000.
#
#	-only REGEXP  selects rows by their first column, for example 'costs|streams' or 'in a node'
#	-busy         runs a busy loop on each core, and drops the bounds on time and CPU
#	-capped       limits the memory of the proxy's process to 256 MiB
#	-shrink 10    divides the connections, rates and durations
#	-weir FILE    another build to test
cd "$(dirname "$0")/.."
. chaos/processes.sh
need_postgres

machine
experiment proxy-loads "$@"

#!/usr/bin/env bash
# Twenty workers in three regions wait in line for one limit. Prints the table of docs/benchmarks.md; takes 80 seconds.
cd "$(dirname "$0")/.."
. chaos/processes.sh

need_postgres
machine
experiment workers

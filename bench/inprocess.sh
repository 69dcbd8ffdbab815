#!/usr/bin/env bash
# One very busy customer, on services that each run a node in their own process.
# Prints tables of docs/benchmarks.md; takes under 4 minutes.
#
#	ONLY=REGEXP   only the loads whose names match: busy, leased or exact
#	NODES=4       the number of services
#	RATE=80000    checks a second of the busy customer
#	FOR=30s       the duration of that load; each step of a search takes a sixth of it
cd "$(dirname "$0")/.."
. chaos/processes.sh

need_postgres
machine
experiment inprocess ${NODES:+-services "$NODES"} ${DEADLINE:+-deadline "$DEADLINE"}

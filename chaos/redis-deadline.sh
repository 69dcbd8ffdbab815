#!/usr/bin/env bash
# Redis hangs while callers have Envoy's default deadline of 20 ms. Prints a table of docs/chaos.md, and exits
# with 1 if a check misses that deadline. Takes ten seconds. It always runs on processes.
cd "$(dirname "$0")/.."
. chaos/processes.sh

machine
experiment redis-deadline

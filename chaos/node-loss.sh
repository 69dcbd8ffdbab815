#!/usr/bin/env bash
# A node dies or hangs behind each shipped gateway, alone and beside a second node. Prints a table of docs/chaos.md, and exits
# with 1 if requests fail, or stay slow although a node is left. Takes 90 seconds. It always runs on processes. ONLY=REGEXP selects faults.
cd "$(dirname "$0")/.."
. chaos/processes.sh
. chaos/gateways.sh

machine
experiment node-loss

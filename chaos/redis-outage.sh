#!/usr/bin/env bash
# Customers who each keep one connection, and greedy ones who use all nodes, while Redis is down for 30 s. Nodes have their default flags.
# Prints a table of docs/chaos.md, and exits with 1 if this build denies a customer within their limit or admits beyond a bound.
# Each outage takes 40 seconds, and all take 6 minutes. It always runs on processes.
#
#	ONLY=      regular expression that selects outages by name, for example "hangs|16 nodes"
#	RELEASE=   a commit, such as 055e062, on which each outage is played as well
cd "$(dirname "$0")/.."
. chaos/processes.sh

cp bin/weir "$logs/current" # a build during the run must not change it
[ -z "${RELEASE:-}" ] || build_release "$RELEASE" "$logs/$RELEASE"
machine
bin/lab outages -only "${ONLY:-}" -builds "$logs/current${RELEASE:+ $logs/$RELEASE}"

#!/usr/bin/env bash
# Customers who each keep one connection, and greedy ones who use all nodes, while Redis is down for 30 s. Nodes have their default flags.
# Prints a table of docs/chaos.md, and exits with 1 if this build denies a customer within their limit or admits beyond a bound.
# Each outage takes 40 seconds per build, and all take 11 minutes. It always runs on processes.
#
#	ONLY=                    regular expression that selects outages by name, for example "hangs|16 nodes"
#	BUILDS="current 0.5.0"   either or both
cd "$(dirname "$0")/.."
. chaos/processes.sh

builds=()
for build in ${BUILDS:-current 0.5.0}; do
	case $build in
	current) cp bin/weir "$logs/current" ;; # a build during the run must not change it
	0.5.0) build_release c78dc77 "$logs/0.5.0" ;;
	*) echo "redis-outage.sh: unknown build '$build'; use current or 0.5.0" >&2 && exit 2 ;;
	esac
	builds+=("$logs/$build")
done
machine
bin/lab outages -only "${ONLY:-}" -builds "${builds[*]}"

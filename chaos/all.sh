#!/usr/bin/env bash
# Brings up the containers of deploy/compose, runs every failure scenario, and
# prints docs/chaos.md. Takes 25 minutes.
set -euo pipefail
cd "$(dirname "$0")/.."
results=$(mktemp)
trap 'deploy/compose/compose.sh down >&2' EXIT
deploy/compose/compose.sh up >&2

broken=0
for script in cold-start zone-loss redis-failover region-loss partition postgres-loss rolling-upgrade; do
	chaos/$script.sh >>"$results" || broken=1
done
deploy/compose/compose.sh down >&2
trap - EXIT
chaos/rotation.sh >>"$results" || broken=1 # on containers of its own
chaos/page.sh "$results"
rm "$results"
exit $broken

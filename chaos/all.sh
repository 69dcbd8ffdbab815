#!/usr/bin/env bash
# Runs every failure scenario, prints their output, and writes the table of docs/chaos.md. Takes about 35 minutes.
# On containers (see scenario.sh), it builds their images first, and removes the containers at the end.
set -euo pipefail
cd "$(dirname "$0")/.."
. chaos/target.sh
compose() { [ "$CHAOS_ON" = processes ] || deploy/compose/compose.sh "$1" >&2; }
[ "$CHAOS_ON" = processes ] || make image images >&2
results=$(mktemp)
trap 'compose down' EXIT
compose up

broken=0
for script in cold-start zone-loss zone-hang redis-failover region-loss partition saturation postgres-loss rolling-upgrade; do
	chaos/$script.sh | tee -a "$results" || broken=1
done
compose down
trap - EXIT
chaos/rotation.sh | tee -a "$results" || broken=1 # on regions of its own
chaos/page.sh "$results"
rm "$results"
exit $broken

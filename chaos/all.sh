#!/usr/bin/env bash
# Runs every failure scenario, prints their output, and writes the tables of docs/chaos.md. Takes about an hour.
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
# run NAME: a script that fails without naming a broken bound, for example at its start, gets a row of its own.
run() {
	chaos/$1.sh | tee "$results.last" && status=0 || status=1
	[ $status = 0 ] || grep -q '^- Broken: ' "$results.last" || printf '\n## %s.sh\n\n- Broken: the script failed.\n' "$1" >>"$results.last"
	cat "$results.last" >>"$results"
	broken=$((broken | status))
}
for script in cold-start zone-loss zone-hang redis-failover region-loss partition saturation postgres-loss rolling-upgrade; do
	run $script
done
compose down
trap - EXIT
run rotation # on regions of its own
chaos/page.sh "$results"
rm "$results" "$results.last"
for script in redis-outage redis-deadline flood node-loss; do # always on processes
	bench/page.sh chaos/$script.sh || broken=1
done
exit $broken

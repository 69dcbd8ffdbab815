#!/usr/bin/env bash
# Brings up the containers of deploy/compose, breaks them in every way that a script here knows, and
# prints docs/chaos.md. Takes 25 minutes.
set -euo pipefail
cd "$(dirname "$0")/.."
trap 'deploy/compose/compose.sh down >&2' EXIT
deploy/compose/compose.sh up >&2

cat <<'MD'
# What happens when something breaks

`make chaos` writes this page. It starts three regions in containers, 50 ms apart and with TLS and access control: us-east with a Redis Cluster over three zones,
eu-west and ap-south with one Redis each. Then it breaks them while customers come, about 300 checks a second. Most of them stay
under their limit of 10 checks a second (20 at once), some want twice as much, and some try passwords. They ask any node of their
region, the next if one does not answer, and give up after a second.

- **Denied wrongly**: by the limit it should have passed. Of the customers who want too much, this does not count.
- **By failure mode**: Redis did not answer in time, so the policy's `onStoreFailure` decided.
- **Calm**: from then on every check was answered, nobody got more than the limit, and hardly anyone was denied wrongly.

The lines below each table are the seconds from left to right: the higher, the larger the part of the checks. The last one says by
how much of a full burst the worst customer was beyond the limit.
MD
broken=0
for script in cold-start zone-loss redis-failover region-loss partition postgres-loss rolling-upgrade; do
	chaos/$script.sh || broken=1
done
deploy/compose/compose.sh down >&2
trap - EXIT
chaos/rotation.sh || broken=1 # on containers of its own
exit $broken

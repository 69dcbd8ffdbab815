#!/usr/bin/env bash
# Runs every failure scenario, prints their output, and writes the tables of docs/chaos.md. Takes about 70 minutes.
cd "$(dirname "$0")/.." || exit
for script in scenarios redis-outage redis-deadline flood node-loss quota; do
	bench/page.sh chaos/$script.sh || broken=1
done
exit "${broken:-0}"

#!/usr/bin/env bash
# `weir bench` on two nodes over a Redis Cluster of three shards, one of which
# dies, with a sizing for a million checks a second in three regions. Takes about four minutes.
cd "$(dirname "$0")/.."
. chaos/processes.sh

redis=$(lab redis-cluster redis)
echo 'policies: [{ id: weir-bench, match: { bench: "*" }, key: [customer, bench], capacity: 500, refillPerSecond: 100, onStoreFailure: local }]' >"$logs/policies.yaml"
start_node node1 "$redis" --policies "$logs/policies.yaml"
start_node node2 "$redis" --policies "$logs/policies.yaml" --join "${gossip[node1]}"
echo 'policies:
- { id: rate, key: customer, limit: 60/min, onStoreFailure: local }
- { id: monthly, match: { plan: monthly }, key: customer, algorithm: quota, limit: 10000/month, onStoreFailure: open }' >"$logs/plans.yaml"
sizing() { # prints a report's accuracy and sizing, and the rest on stderr
	awk '
		/^Sizing/ { print ""; inside = 1; next }
		/^After `/ { print "After one shard is killed:"; inside = 0 }
		inside || /share one bucket|^The failure mode/ { print; next }
		{ print | "cat >&2" }'
}
machine
bin/weir bench --server "http://${http[node1]},http://${http[node2]}" --regions 3 --shard-scripts-per-second 50000 \
	--sizing-policies "$logs/plans.yaml" --request plan=monthly --busiest-checks-per-second 80000 --stop "kill -9 $(lab pid redis-2)" | sizing

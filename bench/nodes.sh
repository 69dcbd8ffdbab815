#!/usr/bin/env bash
# `weir bench` on two nodes over a Redis Cluster of three shards, one of which
# dies. Takes a minute.
cd "$(dirname "$0")/.."
. chaos/processes.sh

redis=$(lab redis-cluster redis)
echo 'policies: [{ id: weir-bench, match: { bench: "*" }, key: [customer, bench], capacity: 500, refillPerSecond: 100, onStoreFailure: local }]' >"$logs/policies.yaml"
start_node node1 "$redis" --policies "$logs/policies.yaml"
start_node node2 "$redis" --policies "$logs/policies.yaml" --join "${gossip[node1]}"
machine
bin/weir bench --server "http://${http[node1]},http://${http[node2]}" --stop "kill -9 $(lab pid redis-2)"

#!/usr/bin/env bash
# `weir bench` on a node that has half a core: the 300 % row shows the node at
# three times its capacity. Takes a minute. Needs `make image`.
cd "$(dirname "$0")/.."
. chaos/processes.sh

start redis redis-server --port 21379 --save '' --appendonly no
echo 'policies: [{ id: weir-bench, match: { bench: "*" }, key: [customer, bench], capacity: 500, refillPerSecond: 100, onStoreFailure: local }]' >"$logs/policies.yaml"
# Clients and Redis share the other cores, so that Redis itself waits for one at times.
start weir docker run --rm --cpus 0.5 --network host -v "$logs/policies.yaml:/policies.yaml:ro" weir:dev regional --listen 127.0.0.1:21081 \
	--grpc 127.0.0.1:21981 --gossip 127.0.0.1:21947 --redis 127.0.0.1:21379 --policies /policies.yaml --store-deadline 20ms
ready weir http://127.0.0.1:21081/readyz
machine
bin/weir bench --server http://127.0.0.1:21081

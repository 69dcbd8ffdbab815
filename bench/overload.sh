#!/usr/bin/env bash
# `weir bench` on a node that has half a core: the 300 % row shows the node at
# three times its capacity. Takes a minute. Linux only.
cd "$(dirname "$0")/.."
GOMAXPROCS=2 . chaos/processes.sh # for the node, as Go would choose under a container's limit

redis=$(lab redis redis)
echo 'policies: [{ id: weir-bench, match: { bench: "*" }, key: [customer, bench], capacity: 500, refillPerSecond: 100, onStoreFailure: local }]' >"$logs/policies.yaml"
start_node weir "$redis" --policies "$logs/policies.yaml"
lab limit-cpu weir 0.5
machine
bin/weir bench --server "http://${http[weir]}" | sed -n '/^| load/,/^$/p' # sizing from a suspended node would mean nothing

#!/usr/bin/env bash
# `weir bench` on two nodes over a Redis Cluster of three shards, one of which
# dies. Takes a minute.
cd "$(dirname "$0")/.."
. chaos/processes.sh

for shard in 1 2 3; do
	start redis$shard redis-server --port 2137$shard --save '' --appendonly no --dir "$logs" \
		--cluster-enabled yes --cluster-config-file shard$shard.conf --cluster-require-full-coverage no
done
until redis-cli --cluster create 127.0.0.1:2137{1,2,3} --cluster-yes >"$logs/cluster.log" 2>&1; do
	kill -0 "${pid[redis1]}"
	sleep 0.2
done
for shard in 1 2 3; do # a new cluster refuses commands for its first seconds
	until [[ $(redis-cli -p 2137$shard cluster info) == *cluster_state:ok* ]]; do
		kill -0 "${pid[redis$shard]}"
		sleep 0.2
	done
done
echo 'policies: [{ id: weir-bench, match: { bench: "*" }, key: [customer, bench], capacity: 500, refillPerSecond: 100, onStoreFailure: local }]' >"$logs/policies.yaml"
for node in 1 2; do
	start node$node bin/weir regional --name node$node --grpc 127.0.0.1:0 --listen 127.0.0.1:2108$node --gossip 127.0.0.1:2194$node --join 127.0.0.1:21941 \
		--redis 127.0.0.1:21371 --policies "$logs/policies.yaml"
	ready node$node http://127.0.0.1:2108$node/readyz
done
machine
bin/weir bench --server http://127.0.0.1:21081,http://127.0.0.1:21082 --stop "kill -9 ${pid[redis2]}"

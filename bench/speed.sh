#!/usr/bin/env bash
# The processor time that a check costs, beside envoyproxy/ratelimit on the same
# Redis. Prints the table of docs/benchmarks.md; takes two minutes once both are built.
cd "$(dirname "$0")/.."
. chaos/processes.sh

GOBIN="$PWD/bin" go install github.com/envoyproxy/ratelimit/src/service_cmd@v1.4.1-0.20260122083618-3fb702589d36
go build -o bin/measure ./bench

start redis redis-server --port 21379 --save '' --appendonly no

mkdir -p "$logs/runtime/ratelimit/config"
cat >"$logs/runtime/ratelimit/config/bench.yaml" <<-YAML
	domain: bench
	descriptors:
	  - key: customer
	    rate_limit: {unit: minute, requests_per_unit: 100000}
YAML
start ratelimit env USE_STATSD=false USE_PROMETHEUS=true PROMETHEUS_ADDR=127.0.0.1:21093 LOG_LEVEL=warn BACKEND_TYPE=redis REDIS_SOCKET_TYPE=tcp REDIS_URL=127.0.0.1:21379 \
	RUNTIME_ROOT="$logs/runtime" RUNTIME_SUBDIRECTORY=ratelimit RUNTIME_WATCH_ROOT=false \
	HOST=127.0.0.1 PORT=21090 GRPC_HOST=127.0.0.1 GRPC_PORT=21091 DEBUG_HOST=127.0.0.1 DEBUG_PORT=21092 bin/service_cmd
ready ratelimit http://127.0.0.1:21090/healthcheck

node() { # NAME NUMBER POLICY
	echo "policies: [$3]" >"$logs/$1.yaml"
	start "$1" bin/weir regional --listen "127.0.0.1:2108$2" --grpc "127.0.0.1:2198$2" --gossip "127.0.0.1:2194$2" \
		--redis 127.0.0.1:21379 --policies "$logs/$1.yaml" --store-deadline 10s
	ready "$1" "http://127.0.0.1:2108$2/readyz"
}
node weir 1 '{id: bench, key: [customer], capacity: 100000, refillPerMinute: 100000, onStoreFailure: local}'
node quota 2 '{id: monthly, key: [tenant], algorithm: quota, limit: 1000000000, period: month, onStoreFailure: open}'

machine
bin/measure speed 127.0.0.1:21091 "${pid[ratelimit]}" 127.0.0.1:21081 127.0.0.1:21981 "${pid[weir]}" "${pid[redis]}" 127.0.0.1:21982 "${pid[quota]}"

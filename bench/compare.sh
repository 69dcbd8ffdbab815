#!/usr/bin/env bash
# One customer with one limit in three regions, a 100 ms round trip apart: how much passes, how long an answer takes and what it
# costs, with Weir, envoyproxy/ratelimit and gubernator, each in the ways that it can be deployed over regions.
# Prints the table of docs/benchmarks.md; takes five minutes once all are built. Linux only.
cd "$(dirname "$0")/.."
. chaos/processes.sh

GOBIN="$PWD/bin" go install github.com/envoyproxy/ratelimit/src/service_cmd@v1.4.1-0.20260122083618-3fb702589d36
# The newest that this version of Go builds. Later ones count alike: see "Planned" in gubernator's README.
GOBIN="$PWD/bin" go install github.com/gubernator-io/gubernator/v2/cmd/gubernator@v2.13.0
go build -o bin/measure ./bench

# Region 1 lives at 127.0.0.1, and the others reach it at 127.0.1.1. Servers answer on port 21091.
delay() { # REGION PORT
	start "delay$1" bin/measure delay "127.0.1.$1:$2" "127.0.0.$1:$2"
}

redis() { # REGION
	start "redis$1" redis-server --bind "127.0.0.$1" --port 21379 --save '' --appendonly no
	until redis-cli -h "127.0.0.$1" -p 21379 ping >/dev/null 2>&1; do sleep 0.1; done
}

weir() { # REGION
	redis "$1"
	delay "$1" 21090
	start "server$1" bin/weir regional --region "region$1" --listen "127.0.0.$1:21090" --advertise "http://127.0.1.$1:21090" --grpc "127.0.0.$1:21091" \
		--gossip "127.0.0.$1:21946" --join 127.0.0.1:21946 --redis "127.0.0.$1:21379" --store-deadline 100ms --policies "$logs/policies.yaml"
	ready "server$1" "http://127.0.0.$1:21090/readyz"
}
echo 'policies: [{id: bench, key: [customer], capacity: 100, refillPerDay: 100, onStoreFailure: local}]' >"$logs/policies.yaml"

ratelimit() { # REGION, ADDRESS OF ITS REDIS
	start "server$1" env HOST="127.0.0.$1" PORT=21090 GRPC_HOST="127.0.0.$1" GRPC_PORT=21091 DEBUG_HOST="127.0.0.$1" DEBUG_PORT=21092 \
		BACKEND_TYPE=redis REDIS_SOCKET_TYPE=tcp REDIS_URL="$2:21379" REDIS_PIPELINE_WINDOW=150us REDIS_POOL_SIZE=100 \
		RUNTIME_ROOT="$logs/runtime" RUNTIME_SUBDIRECTORY=ratelimit RUNTIME_WATCH_ROOT=false \
		USE_STATSD=false USE_PROMETHEUS=true PROMETHEUS_ADDR="127.0.0.$1:21093" LOG_LEVEL=warn bin/service_cmd
	ready "server$1" "http://127.0.0.$1:21090/healthcheck"
}
mkdir -p "$logs/runtime/ratelimit/config"
cat >"$logs/runtime/ratelimit/config/bench.yaml" <<-YAML
	domain: bench
	descriptors: [{key: customer, rate_limit: {unit: day, requests_per_unit: 100}}]
YAML

gubernator() { # REGION DATA_CENTER
	delay "$1" 21091
	# Members are told apart by their host names.
	start "server$1" unshare --map-root-user --uts sh -c 'hostname "$0" && exec "$@"' "region$1" \
		env GUBER_HTTP_ADDRESS="127.0.0.$1:21090" GUBER_GRPC_ADDRESS="127.0.0.$1:21091" GUBER_ADVERTISE_ADDRESS="127.0.1.$1:21091" \
		GUBER_MEMBERLIST_ADDRESS="127.0.0.$1:21946" GUBER_MEMBERLIST_BIND_ADDRESS="127.0.0.$1:21946" GUBER_MEMBERLIST_KNOWN_NODES=127.0.0.1:21946 \
		GUBER_DATA_CENTER="$2" OTEL_TRACES_EXPORTER=none bin/gubernator
	ready "server$1" "http://127.0.0.$1:21090/v1/HealthCheck"
}

# row NAME PROTOCOL: measures what runs, and ends it.
row() {
	local pids=()
	for process in "${!pid[@]}"; do [[ $process == delay* ]] || pids+=("${pid[$process]}"); done
	sleep 3 # until all know each other
	bin/measure compare "$1" "$2" 127.0.0.{1,2,3}:21091 "${pids[@]}"
	for process in "${!pid[@]}"; do crash "$process" 2>/dev/null; done
}

machine
echo '| limit: 100 a day | admitted, one region | admitted, three regions | p50 (ms) | p99 (ms) | burst p50 (ms) | burst p99 (ms) | CPU per check (µs) |'
echo '|---|---|---|---|---|---|---|---|'
for r in 1 2 3; do weir $r; done
row '**Weir**' envoy
for r in 1 2 3; do redis $r && ratelimit $r 127.0.0.$r; done
row 'ratelimit, a Redis in each region' envoy
redis 1 && delay 1 21379 && ratelimit 1 127.0.0.1 && ratelimit 2 127.0.1.1 && ratelimit 3 127.0.1.1
row 'ratelimit, one Redis in the first region' envoy
for r in 1 2 3; do gubernator $r region$r; done
row 'gubernator, a data center in each region (`MULTI_REGION`)' 16
for r in 1 2 3; do gubernator $r ''; done
row 'gubernator, one cluster over all regions' 0
for r in 1 2 3; do gubernator $r ''; done
row 'gubernator, one cluster over all regions (`GLOBAL`)' 2

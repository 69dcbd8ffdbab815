# The servers that a node is compared with. Source this file after chaos/processes.sh.
GOBIN="$PWD/bin" go install github.com/envoyproxy/ratelimit/src/service_cmd@v1.4.1-0.20260122083618-3fb702589d36
mkdir -p "$logs/runtime/ratelimit/config"

# limit NUMBER Minute|Day gives each customer that limit in ratelimit, and in $logs/policies.yaml.
limit() {
	echo "{domain: bench, descriptors: [{key: customer, rate_limit: {unit: ${2,}, requests_per_unit: $1}}]}" >"$logs/runtime/ratelimit/config/bench.yaml"
	echo "policies: [{id: bench, key: [customer], capacity: $1, refillPer$2: $1, onStoreFailure: local}]" >"$logs/policies.yaml"
}

# start_ratelimit NAME REDIS SETTING... sets http[NAME] and grpc[NAME].
start_ratelimit() {
	local port
	port=$(lab port)
	http[$1]=127.0.0.1:$port grpc[$1]=127.0.0.1:$((port + 1))
	lab run "$1" env USE_STATSD=false USE_PROMETHEUS=true PROMETHEUS_ADDR=127.0.0.1:$((port + 3)) LOG_LEVEL=warn BACKEND_TYPE=redis REDIS_SOCKET_TYPE=tcp REDIS_URL="$2" \
		RUNTIME_ROOT="$logs/runtime" RUNTIME_SUBDIRECTORY=ratelimit RUNTIME_WATCH_ROOT=false "${@:3}" \
		HOST=127.0.0.1 PORT="$port" GRPC_HOST=127.0.0.1 GRPC_PORT=$((port + 1)) DEBUG_HOST=127.0.0.1 DEBUG_PORT=$((port + 2)) bin/service_cmd
	lab ready "$1" "http://${http[$1]}/healthcheck"
}

# start_release REDIS starts the node "release" of the commit RELEASE, if that is set.
start_release() {
	[ -n "${RELEASE:-}" ] || return 0
	build_release "$RELEASE" "$logs/released"
	sed 's/id: bench/id: released/' "$logs/policies.yaml" >"$logs/released.yaml"
	binary=$logs/released start_node release "$1" --policies "$logs/released.yaml"
}

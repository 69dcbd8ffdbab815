#!/usr/bin/env bash
# Plays single customers against real processes and compares every answer with one central bucket:
# PostgreSQL, a coordinator, and regions with a Redis and two nodes each. Prints tables of docs/benchmarks.md.
#
#	RTT      round trip between regions, or a list for the pairs of regions: 70ms,150ms,230ms
#	REGIONS  3 to 9
#	SUITES   any of usual,remaining,distance
#	ONLY     regular expression that selects lines by name
#
# With none of them set, it plays every table of that page, which takes 15 minutes.
cd "$(dirname "$0")/.."
. chaos/processes.sh

if [ -z "${RTT:-}${REGIONS:-}${SUITES:-}" ]; then
	machine
	SUITES=usual,remaining bench/keys.sh
	SUITES=distance RTT=230ms bench/keys.sh
	SUITES=distance RTT=70ms,150ms,230ms bench/keys.sh
	SUITES=distance RTT=230ms REGIONS=5 bench/keys.sh
	exit
fi
[[ ${REGIONS:=3} == [3-9] ]] || { echo "REGIONS must be 3 to 9" >&2 && exit 2; }

secret=bench-keys-secret-0123456789abcd
go build -o bin/measure ./bench

start postgres docker run --rm --tmpfs /data:rw,mode=1777 -p 127.0.0.1:21432:5432 weir/test-postgres:15
export WEIR_POSTGRES='postgres://postgres@127.0.0.1:21432/postgres?sslmode=disable' WEIR_SERVER=http://127.0.0.1:21080
until bin/weir migrate 2>"$logs/migrate.log"; do
	kill -0 "${pid[postgres]}"
	sleep 0.2
done

start coordinator bin/weir coordinator --name c1 --listen 127.0.0.1:21080 --gossip 127.0.0.1:21946 --secret $secret
ready coordinator $WEIR_SERVER/readyz
WEIR_TOKEN=$(bin/weir token create bench --role admin)
export WEIR_TOKEN
bin/measure policies >"$logs/policies.yaml"
bin/weir policy apply -f "$logs/policies.yaml" >"$logs/apply.log" 2>&1

for region in $(seq "$REGIONS"); do
	start "redis$region" redis-server --port 2137$region --save '' --appendonly no
	for node in 1 2; do
		port=2${region}08$node
		# Nodes call each other through the proxy of network.go. Go would bypass it for 127.0.0.1.
		start "node$region$node" env HTTP_PROXY=http://127.0.0.1:2${region}090 NO_PROXY=127.0.0.1 bin/weir regional --region "region$region" --grpc 127.0.0.1:0 --name "node$region$node" \
			--listen 127.0.0.1:$port --advertise http://weir.localhost:$port --redis 127.0.0.1:2137$region \
			--store-deadline 100ms --coordinator $WEIR_SERVER --gossip 127.0.0.1:$((port + 100)) --join 127.0.0.1:21946 --secret $secret
		ready "node$region$node" http://127.0.0.1:$port/readyz
	done
done
bin/measure keys "$WEIR_SERVER" "$REGIONS" "${RTT:-100ms}" "${SUITES:-usual,remaining,distance}"

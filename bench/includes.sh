#!/usr/bin/env bash
# Compares the example sites for nginx, Caddy and HAProxy, which use the include files, with the whole files of 0.11.0.
# Each calls two nodes with TLS and a token. Prints the tables of docs/benchmarks.md#gateway-includes in under 4 minutes.
# Exits with 1 if a flood breaks a bound, or the includes for nginx or HAProxy take over 1.15 times the CPU.
#
#	-only REGEXP    selects gateways, for example 'nginx|HAProxy'
#	-duration 10s   length of each flood
cd "$(dirname "$0")/.."
. chaos/processes.sh
. chaos/gateways.sh
need_postgres
need openssl openssl

whole=$logs/whole-files
cp -R "$(release_source f9154a7)/deploy/gateways" "$whole"
for file in nginx.conf Caddyfile haproxy.cfg; do
	"$whole/recipes/apply.sh" "$whole/$file" tls >/dev/null
done

machine
echo 'Nodes run with TLS and tokens.'
experiment includes -whole-files "$whole" "$@"

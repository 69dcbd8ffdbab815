#!/usr/bin/env bash
# Plays single customers against real processes and compares every answer with one central bucket:
# PostgreSQL, a coordinator, and regions with a Redis and two nodes each. Prints tables of docs/benchmarks.md.
#
#	RTT      round trip between regions, or a list for the pairs of regions: 70ms,150ms,230ms
#	REGIONS  3 to 9
#	SUITES   any of usual,later,roaming,remaining,distance
#	ONLY     regular expression that selects lines of those suites by name
#	RELEASE  a commit, such as 37c41b7, on which each line is played as well
#
# With none of them set, it plays that page's tables of three regions, which takes about 20 minutes.
# `bench/keys.sh five-regions` plays its table of five regions, which takes 90 seconds.
[[ $* == '' || $* == five-regions ]] || { echo "keys.sh: unknown argument '$*'; use five-regions or none" >&2 && exit 2; }
cd "$(dirname "$0")/.."
. chaos/processes.sh
need_postgres
[ -z "${RELEASE:-}" ] || build_release "$RELEASE" "$logs/$RELEASE"

keys() { experiment keys -regions "${REGIONS:-3}" -rtt "${RTT:-100ms}" -suites "$1" ${RELEASE:+-release "$logs/$RELEASE"}; }
table() { # SUITE TITLE
	printf '\n### %s\n' "$2"
	keys "$1"
}
machine
if [ $# = 1 ]; then
	[ -z "${RTT:-}${REGIONS:-}${SUITES:-}" ] || { echo "five-regions sets RTT, REGIONS and SUITES itself; unset them" >&2 && exit 2; }
	RTT=230ms REGIONS=5 table distance 'Five regions, 230 ms round trip'
elif [ -n "${RTT:-}${REGIONS:-}${SUITES:-}${ONLY:-}" ]; then
	keys "${SUITES:-usual,later,roaming,remaining,distance}"
else
	table usual 'Three regions, 100 ms round trip'
	table later 'Customers in one region, after their first burst'
	table roaming 'Customers who stray or move, after their first burst'
fi

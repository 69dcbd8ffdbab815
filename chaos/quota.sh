#!/usr/bin/env bash
# Tests calendar quotas on PostgreSQL, a coordinator, and three regions 100 ms apart,
# each with a Redis and two nodes. docs/chaos.md has a summary.
#
#	chaos/quota.sh                every scenario, with and without faults
#	chaos/quota.sh SCENARIO...    some of them, for example exact or partition
#	chaos/quota.sh steady         a quota of 10,000 at 10 checks a second; -quota sets another
#	chaos/quota.sh scale          100,000 to 1,000,000 customers; -waves 1 stops at the first
#	chaos/quota.sh period-start   a period starts while PostgreSQL is too slow; RELEASE=COMMIT adds a row for that commit
#
# FLOOD_RATE (default 3000) sets the checks a second of the scenario flood, for a machine that sustains fewer.
cd "$(dirname "$0")/.."
. chaos/processes.sh
need_postgres

machine
case ${1:-} in
steady | scale) experiment "quota-$1" "${@:2}" ;;
period-start)
	[ -z "${RELEASE:-}" ] || build_release "$RELEASE" "$logs/released"
	experiment quota-period-start ${RELEASE:+-release-name "$RELEASE" -release-weir "$logs/released"} "${@:2}"
	;;
*) experiment quota ${FLOOD_RATE:+-flood-rate "$FLOOD_RATE"} -scenarios "$*" ;;
esac

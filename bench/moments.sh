#!/usr/bin/env bash
# Plays six moments in which a region cannot get hold of a customer's tokens in time. Prints tables of docs/benchmarks.md.
#
#	bench/moments.sh          customers within their limit, beside regions that are not joined and release 0.4.0 (6 minutes)
#	bench/moments.sh alone    the same on this build only (2 minutes)
#	bench/moments.sh greedy   greedy customers; exits with 1 if one gets more than is guaranteed (twice FOR, and 40 seconds)
#
#	FOR=30s   how long greedy customers play
#	ONLY=     regular expression that selects moments by name
[[ $* =~ ^(alone|greedy)?$ ]] || { echo "moments.sh: unknown argument '$*'; use alone, greedy or none" >&2 && exit 2; }
cd "$(dirname "$0")/.."
# Greedy customers play all moments at once, which saturates two cores. Their bound holds only while Redis answers in time.
[ "$*" != greedy ] || export DEADLINE=${DEADLINE:-250ms}
. chaos/processes.sh

machine
case $* in
alone) experiment moments ;;
greedy) experiment greedy ;;
*)
	build_release 16746a9 "$logs/0.4.0"
	experiment moments -release "$logs/0.4.0"
	;;
esac

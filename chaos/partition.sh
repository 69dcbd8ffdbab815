#!/usr/bin/env bash
# Packets between eu-west and the others are dropped. Each side may then admit the limit once: 120 checks in
# the 10 s that a customer stays.
#
#	chaos/partition.sh               all of the following, in turn
#	chaos/partition.sh both-ways     for 150 s
#	chaos/partition.sh one-way       only packets to eu-west, for 150 s
#	chaos/partition.sh flapping      for 4 s in every 8 s
#	chaos/partition.sh coordinators  only to and from the coordinators
case $* in
both-ways | one-way | flapping | coordinators) ;;
'')
	. "$(dirname "$0")/verdict.sh"
	for fault in coordinators flapping one-way both-ways; do "$0" $fault || broken_bounds+=("- Broken: see the output of $fault."); done
	exit $((${#broken_bounds[@]} > 0))
	;;
*) echo "partition.sh: unknown fault '$*'; use both-ways, one-way, flapping or coordinators" >&2 && exit 2 ;;
esac
needs_cuts=1
. "$(dirname "$0")/scenario.sh"
regions_up
await_shares
[ "$CHAOS_ON" = processes ] || at_exit 'lab heal eu-west' # containers outlive the script

# partition TITLE VERB TEXT
partition() {
	begin "$1"
	phase 5 2 "before"
	sleep 10
	WRONG=2 phase 0 120 "$3"
	lab "$2" eu-west us-east ap-south weir
	sleep 150
	WRONG=2 phase 30 120 "healed"
	lab heal eu-west
	sleep 30
}

case $1 in
both-ways) partition "A region is partitioned" cut "eu-west is isolated" ;;
one-way) partition "A region is partitioned in one direction" cut-inbound "traffic to eu-west is dropped" ;;
flapping)
	begin "A link flaps"
	phase 5 2 "before"
	sleep 10
	WRONG=1 phase 0 120 "eu-west is isolated for 4 s in every 8 s"
	for _ in {1..10}; do
		lab cut eu-west us-east ap-south weir
		sleep 4
		lab heal eu-west
		sleep 4
	done
	phase 30 120 "healed"
	sleep 30
	;;
coordinators)
	begin "A region loses the coordinators"
	phase 5 2 "before"
	sleep 10
	phase 5 2 "eu-west cannot reach a coordinator"
	lab cut eu-west weir
	sleep 75
	phase 5 2 "healed"
	lab heal eu-west
	sleep 10
	;;
esac
end
exit $broken

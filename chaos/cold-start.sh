#!/usr/bin/env bash
# Everything stops, and starts in any order. All limiter nodes must decide by their Redis again within 30 s.
. "$(dirname "$0")/scenario.sh"

answers=()
decides() {
	local answer
	answer=$(weir_on "$1" check -o json play=api customer=$RANDOM 2>&1 | tr -s ' \n' ' ')
	answers+=("$(date +%T.%3N) $1 $answer")
	[[ $answer == *'"store"'* ]]
}

too_slow() {
	printf '%s\n' "${answers[@]}" | tail -n 25 >&2
	broke "$1"
}

regions_up
all=$(for region in weir us-east eu-west ap-south; do lab of $region; done | shuf)
lab stop $all
lab start $all
began=$SECONDS
lab restore-redis us-east
for node in us-east-{a,b,c} eu-west-{a,b} ap-south-{a,b}; do
	until decides $node; do
		[ $((SECONDS - began)) -lt 120 ] || { too_slow "$node does not decide from Redis after two minutes" && exit 1; }
		sleep 0.2
	done
done
took=$((SECONDS - began))
heading "Cold start in random order"
printf 'All nodes decided from Redis %d s after the last server started. The bound is 30 s.\n' "$took"
[ $took -le 30 ] || too_slow "the nodes took too long"
exit $broken

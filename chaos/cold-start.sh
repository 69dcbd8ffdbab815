#!/usr/bin/env bash
# Everything stops, and starts in any order. All limiter nodes must decide by their Redis again within 30 s.
. "$(dirname "$0")/containers.sh"
all=$(for region in weir us-east eu-west ap-south; do of $region; done | shuf)
docker stop -t 1 $all >/dev/null
docker start $all >/dev/null
began=$SECONDS
REGION=us-east deploy/compose/cluster.sh
for node in us-east-{a,b,c} eu-west-{a,b} ap-south-{a,b}; do
	until [[ $(weir_inside check -o json --server "https://$node:8081" play=api customer=$RANDOM 2>&1) == *'"store"'* ]]; do sleep 0.2; done
done
took=$((SECONDS - began))
printf '\n## Cold start in random order\n\nAll nodes decided from Redis %d s after the last container started. The bound is 30 s.\n' "$took"
[ $took -le 30 ] || broken=1
exit $broken

#!/usr/bin/env bash
# What more nodes add to the work of a check. Prints tables of docs/benchmarks.md.
#
#	fleet.sh             on real processes; takes 15 minutes
#	fleet.sh busy-shard  limits beside a customer who saturates their shard; takes ONLY and WEIR
#
# Settings for real processes:
#
#	ONLY=REGEXP   only the loads whose names match, for example failover, signup or leased
#	NODES=2,12    nodes per region; the clusters of all sizes run at the same time
#	FOR=30s       the duration of a load; a month's first minute lasts twice as long
#	WEIR=         the absolute path of another binary to measure
set -euo pipefail
cd "$(dirname "$0")/.."

case $* in
'')
	. chaos/processes.sh
	need_postgres
	machine
	# The lab carries every call between the servers, so it must not wait in turn with dozens of them.
	printf '#!/usr/bin/env bash\nexec nice %q "$@"\n' "${WEIR:-$logs/weir}" >"$logs/nice-weir"
	chmod +x "$logs/nice-weir"
	experiment fleet -nodes "${NODES:-2,12}" -weir "$logs/nice-weir"
	;;
busy-shard)
	. chaos/processes.sh
	need taskset util-linux
	machine
	experiment busy-shard ${WEIR:+-weir "$WEIR"}
	;;
*)
	echo "usage: bench/fleet.sh [busy-shard]" >&2
	exit 2
	;;
esac

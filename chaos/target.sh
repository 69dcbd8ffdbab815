# Sets CHAOS_ON, as scenario.sh describes, and records results. Source this file from the root of the repository.
. scripts/need.sh
case ${CHAOS_ON:-} in
containers | processes) ;;
'') if [ -e bin/compose.env ] && docker_answers; then CHAOS_ON=containers; else CHAOS_ON=processes; fi ;;
*) echo "CHAOS_ON is '$CHAOS_ON'; use containers or processes" >&2 && exit 2 ;;
esac
export CHAOS_ON RESULTS=${RESULTS:-/dev/null} # scenarios.sh collects the rows of its table there

measured_with() {
	echo "Measured with $CHAOS_ON on $(nproc) cores ($(sed -n 's/^model name.*: //p' /proc/cpuinfo | head -n 1))${DEADLINE:+, with a store deadline of $DEADLINE}."
}

broken=0 title=${0##*/} # how the script ends, and the scenario that broke marks
broke() {
	echo "- Broken: $*."
	broken_bounds+=("- Broken: $title: $*.")
	printf '{"scenario": "%s", "broken": true}\n' "${title//\"/\\\"}" >>"$RESULTS"
	broken=1
}

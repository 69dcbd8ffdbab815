# Sets CHAOS_ON, as scenario.sh describes. Source this file from the root of the repository.
. scripts/need.sh
case ${CHAOS_ON:-} in
containers | processes) ;;
'') if [ -e bin/compose.env ] && docker_answers; then CHAOS_ON=containers; else CHAOS_ON=processes; fi ;;
*) echo "CHAOS_ON is '$CHAOS_ON'; use containers or processes" >&2 && exit 2 ;;
esac
export CHAOS_ON

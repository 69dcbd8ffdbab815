#!/usr/bin/env bash
# PostgreSQL and both coordinators are gone for a minute, or as many seconds as you say.
. "$(dirname "$0")/scenario.sh"
regions_up

lost=(postgres coordinator-1 coordinator-2)
if [ "$CHAOS_ON" = containers ]; then
	# Their start would take the cores from the nodes, which in production have other machines.
	at_exit 'docker update --cpu-shares 1024 "${lost[@]}" >/dev/null'
	docker update --cpu-shares 2 "${lost[@]}" >/dev/null
fi

begin "PostgreSQL and the coordinators are lost"
phase 5 2 "before"
sleep 15
phase 5 2 "all three are killed"
lab kill "${lost[@]}"
sleep "${1:-60}"
phase 5 2 "restored"
lab start "${lost[@]}"
sleep 15
end
exit $broken

#!/usr/bin/env bash
# PostgreSQL and both coordinators are gone for a minute, or as many seconds as you say.
. "$(dirname "$0")/scenario.sh"
regions_up

begin "PostgreSQL and the coordinators are lost"
phase 5 2 "before"
sleep 15
phase 5 2 "all three are killed"
lab kill postgres coordinator-1 coordinator-2
sleep "${1:-60}"
phase 5 2 "restored"
lab start postgres coordinator-1 coordinator-2
sleep 15
end
exit $broken

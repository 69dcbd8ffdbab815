#!/usr/bin/env bash
# PostgreSQL and both coordinators are gone for a minute, or as many seconds as you say.
. "$(dirname "$0")/containers.sh"

begin "PostgreSQL and the coordinators are lost"
phase 5 2 "before"
sleep 15
phase 5 2 "all three are killed"
docker kill postgres coordinator-1 coordinator-2 >/dev/null
sleep "${1:-60}"
phase 5 2 "restored"
docker start postgres coordinator-1 coordinator-2 >/dev/null
sleep 15
end
exit $broken

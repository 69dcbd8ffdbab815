#!/usr/bin/env bash
# A region dies, its customers go to the others, and it comes back.
. "$(dirname "$0")/scenario.sh"
regions_up
await_shares

begin "A region is lost"
phase 5 2 "before"
sleep 15
WRONG=0.5 phase 15 9 "eu-west is killed"
lab kill $(lab of eu-west)
while has_share eu-west; do sleep 1; done
WRONG=0.5 phase 5 9 "its shares are reassigned"
sleep 15
phase 30 9 "restored"
lab start $(lab of eu-west)
sleep 30
end
exit $broken

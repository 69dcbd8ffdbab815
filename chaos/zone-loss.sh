#!/usr/bin/env bash
# A zone with two of five Redis primaries and a limiter node dies, and comes back. Redis promotes the replicas
# within 5 s, and 15 s later the limits must be exact again. Every check must be answered.
. "$(dirname "$0")/scenario.sh"
regions_up

ANSWER_ALL=1 begin "A zone is lost"
phase 10 1 "before"
sleep 20
phase 20 7 "zone a of us-east is killed"
lab kill $(lab of us-east a)
sleep 30
phase 15 7 "restored"
lab start $(lab of us-east a)
lab restore-redis us-east
sleep 30
end
exit $broken

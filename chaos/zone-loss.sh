#!/usr/bin/env bash
# A zone with two of five Redis primaries and a limiter node dies, and comes back. Redis promotes the replicas
# within 5 s, and 15 s later the limits must be exact again.
. "$(dirname "$0")/containers.sh"

begin "A zone is lost"
phase 10 1 "before"
sleep 20
phase 20 7 "zone a of us-east is killed"
docker kill $(of us-east a) >/dev/null
sleep 30
phase 15 7 "restored"
docker start $(of us-east a) >/dev/null
REGION=us-east deploy/compose/cluster.sh
sleep 30
end
exit $broken

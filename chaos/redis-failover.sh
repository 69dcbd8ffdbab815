#!/usr/bin/env bash
# One Redis primary of a cluster dies, and the only Redis of a region hangs for a minute.
. "$(dirname "$0")/containers.sh"

begin "A Redis primary is lost"
phase 5 2 "before"
sleep 15
phase 10 7 "a primary of us-east is killed"
docker kill us-east-redis-2 >/dev/null
sleep 20
phase 5 2 "the primary is restored"
docker start us-east-redis-2 >/dev/null
REGION=us-east deploy/compose/cluster.sh
sleep 15
end

begin "Redis hangs"
phase 5 2 "before"
sleep 15
phase 0 7 "the Redis of eu-west hangs"
docker pause eu-west-redis-1 >/dev/null
sleep 60
phase 2 7 "Redis resumes"
docker unpause eu-west-redis-1 >/dev/null
sleep 15
end
exit $broken

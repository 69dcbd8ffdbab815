#!/usr/bin/env bash
# Every process of Weir is replaced by another image, one by one: weir:dev under another name, if none is given.
. "$(dirname "$0")/containers.sh"
docker tag weir:dev weir:next

begin "Rolling upgrade"
phase 5 2 "before"
sleep 15
phase 0 2 "processes are replaced one by one"
deploy/compose/compose.sh upgrade "${1:-weir:next}" >&2
phase 5 2 "after"
sleep 15
end
exit $broken

#!/usr/bin/env bash
# Every process of Weir is replaced one by one: by the given binary (on containers, image), or by the same build.
. "$(dirname "$0")/scenario.sh"
regions_up
next=${1:-$(next_build)}

begin "Rolling upgrade"
phase 5 2 "before"
sleep 15
phase 0 2 "processes are replaced one by one"
lab upgrade "$next" protected
phase 5 2 "after"
sleep 15
end
exit $broken

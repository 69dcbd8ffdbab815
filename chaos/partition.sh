#!/usr/bin/env bash
# A region is cut off from the others: wholly, one way only, and from the coordinators only. Each side may then
# admit the limit once: 120 checks in the 10 s that a customer stays.
needs_cuts=1
. "$(dirname "$0")/scenario.sh"
regions_up
await_shares
[ "$CHAOS_ON" = processes ] || trap 'lab heal eu-west' EXIT # containers outlive the script

begin "A region is partitioned"
phase 5 2 "before"
sleep 10
phase 0 120 "eu-west is isolated"
lab cut eu-west us-east ap-south weir
sleep 90
phase 30 120 "healed"
lab heal eu-west
sleep 30
end

begin "A region is partitioned in one direction"
phase 5 2 "before"
sleep 10
phase 0 120 "traffic to eu-west is dropped"
lab cut-inbound eu-west us-east ap-south weir
sleep 45
phase 30 120 "healed"
lab heal eu-west
sleep 30
end

begin "A region loses the coordinators"
phase 5 2 "before"
sleep 10
phase 5 2 "eu-west cannot reach a coordinator"
lab cut eu-west weir
sleep 75
phase 5 2 "healed"
lab heal eu-west
sleep 10
end
exit $broken

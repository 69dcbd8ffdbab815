-- A shortcut in front of take.lua, for one bucket that suits home_shortcut.lua.
-- Redis needs a sixth more time for a reply that is a list.
--
-- KEYS, ARGV  as for take.lua, followed by the time to refill completely in ms
-- Returns the billionths left if a home admitted the check, the stored value if a part admitted it
-- and has no report due, and otherwise the reply of take.lua
do
  local HOME_NO_ROUND_DUE = 'h 0'
  local left, wait, total, unreported, report, state, stored_part = follow_shortcut(KEYS[1], 0)

  if stored_part then return stored_part end
  if wait == 0 and state == HOME_NO_ROUND_DUE then return left end
  if left then return {left, wait, total, unreported, report, state} end
end

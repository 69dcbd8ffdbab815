-- Removes the newest entry of a sliding log. Follows common.lua and set.lua.
--
-- KEYS  the log
-- ARGV  window in us
-- Returns 1 if the entry was within the window, else 0. An older one may still have held a lock.
local _, members = read_set(KEYS[1], ARGV[1] + 0)
if (newest(KEYS[1], 1) or 0) > 0 then redis.call('ZREMRANGEBYRANK', KEYS[1], -1, -1) end
return math.min(members, 1)

-- Removes the newest entry of a sliding log. Follows common.lua and set.lua.
--
-- KEYS  the log
-- ARGV  window in us
-- Returns the number of entries removed, 0 or 1
local _, members = read_set(KEYS[1], ARGV[1] + 0)
if members == 0 then return 0 end
return redis.call('ZREMRANGEBYRANK', KEYS[1], -1, -1)

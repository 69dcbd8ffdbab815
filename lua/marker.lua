-- Reads the marker that says which region uses this Redis, and creates it if there is none.
-- Only the marker's own region renews it, so it expires after that region has moved away.
--
-- KEYS  the marker, a string "id region"
-- ARGV  an id for a new marker, the caller's region, ttl in ms
-- Returns the marker's id and region
local value = redis.call('GET', KEYS[1])
local id, region = (value or ''):match('^(%w+) (.+)$')
if not id or #id ~= #ARGV[1] then id, region = ARGV[1], ARGV[2] end
if region == ARGV[2] then redis.call('PSETEX', KEYS[1], ARGV[3], id .. ' ' .. region) end
return {id, region}

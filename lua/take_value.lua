-- What the steps of take.lua for a bucket share. They count in billionths of a token, because Redis
-- parses and formats integers much faster than fractions.

-- Billionths are exact up to this many tokens.
local MAX_EXACT = 1e6
-- As in bucket.lua, but in billionths.
local EPSILON = 1e3

if not now then
  local clock = redis.call('TIME')
  now = clock[1] * 1e6 + clock[2]
end

local value = redis.pcall('GET', key)
if value and value.err then value = '' end -- a key of another type, which no step can read

local price = cost * 1e9

-- take.lua for the most common check: one untracked bucket of at most a million tokens.
-- It counts in billionths of a token, because Redis formats integers much faster than fractions.
-- The rules and constants are those of bucket.lua.
--
-- KEYS  the bucket
-- ARGV  capacity, refill per us, cost (above 0), time to refill completely in ms
-- Returns the billionths left if the cost was taken, otherwise the reply of take.lua
local EPSILON = 1e-6
local call = redis.call
local args = ARGV
local key = KEYS[1]
local capacity = args[1] + 0
local refill = args[2]
local cost = args[3] + 0
local ttl = args[4]

local clock = call('TIME')
local now = clock[1] * 1e6 + clock[2]

local left = capacity
local time = now
local value = redis.pcall('GET', key)
if value then
  local tokens
  if type(value) == 'string' then
    tokens, time = value:match('^(%S+) (%S+)')
    tokens = tonumber(tokens or '')
    time = tonumber(time or '')
  end

  if tokens and time and (tokens + time) * 0 == 0 then -- both are finite
    left = now > time and tokens + (now - time) * refill or tokens
    if left > capacity then left = capacity end
  else
    redis.log(redis.LOG_WARNING, 'weir: replacing the unreadable key ' .. key)
    call('UNLINK', key)
    time = now
  end
end

if cost <= left + EPSILON then
  left = (left - cost) * 1e9 + 0.5
  left = left - left % 1
  call('PSETEX', key, ttl, ('%d.0e-9 %d'):format(left, now))
  return left
end

if now < time then -- the clock stepped back: refill continues from now
  call('SET', key, ('%.17g %d'):format(left, now), 'KEEPTTL')
end

-- The TTL may have been set for a faster refill or a smaller capacity.
local MAX_TTL_MS = 1e12
local until_full = (capacity - left) / refill / 1e3
if left < capacity and call('PTTL', key) + 1 < until_full then
  call('PEXPIRE', key, ('%d'):format(math.min(until_full + 1, MAX_TTL_MS)))
end

local NEVER = -1
local MAX_WAIT = 1e15
local wait = math.ceil((cost - left) / refill)
if cost > capacity + EPSILON or wait >= MAX_WAIT then wait = NEVER end
return {('%.17e'):format(left), wait, 0, 0, 0, 0}

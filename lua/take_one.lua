-- take.lua for the most common check: one untracked bucket of at most a million tokens.
-- It counts in billionths of a token, because Redis formats integers much faster than fractions.
--
-- KEYS  the bucket
-- ARGV  capacity, refill per us, cost (above 0), time to refill completely in ms
-- Returns the billionths left if the cost was taken, otherwise the reply of take.lua
local key, call = KEYS[1], redis.call
local clock = call('TIME')
local now = clock[1] * 1e6 + clock[2]
local capacity, cost = ARGV[1] + 0, ARGV[3] + 0
local left, time = capacity, now

local value = redis.pcall('GET', key)
if value then
  local tokens
  if type(value) == 'string' then
    tokens, time = value:match('^(%S+) (%S+)')
    tokens, time = tonumber(tokens or ''), tonumber(time or '')
  end
  if tokens and time and (tokens + time) * 0 == 0 then -- both are finite
    left = now > time and tokens + (now - time) * ARGV[2] or tokens
    if left > capacity then left = capacity end
  else
    redis.log(redis.LOG_WARNING, 'weir: replacing the unreadable key ' .. key)
    call('UNLINK', key)
    time = now
  end
end

if cost <= left + 1e-6 then
  left = (left - cost) * 1e9 + 0.5
  left = left - left % 1
  call('PSETEX', key, ARGV[4], ('%d.0e-9 %d'):format(left, now))
  return left
end

if now < time then -- the clock stepped back: refill continues from now
  call('SET', key, ('%.17g %d'):format(left, now), 'KEEPTTL')
end
local until_full = (capacity - left) / ARGV[2] / 1e3
if left < capacity and call('PTTL', key) + 1 < until_full then -- written for a faster refill or a smaller capacity
  call('PEXPIRE', key, ('%d'):format(math.min(until_full + 1, 1e12)))
end
local wait = math.ceil((cost - left) / ARGV[2])
if cost > capacity + 1e-6 or wait >= 1e15 then wait = -1 end
return {('%.17e'):format(left), wait, 0, 0, 0, 0}

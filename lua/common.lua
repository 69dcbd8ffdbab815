-- The start of every script except take_one.lua. Times are in us, by the clock of Redis.
local clock = redis.call('TIME')
local now = clock[1] * 1e6 + clock[2]

-- Deletes a key that holds something Weir did not write, so that its limit starts again.
local function discard(key)
  redis.log(redis.LOG_WARNING, 'weir: replacing the unreadable key ' .. key)
  redis.call('UNLINK', key)
end

-- Parses a finite number, or returns nil.
local function finite(text)
  local n = text and tonumber(text)
  if n and n * 0 == 0 then return n end
end

local function integer(n) return ('%d'):format(n) end

-- Formats a fraction to nine places. Redis is much faster at the first form.
local function decimal(n)
  if n < 1e6 and n > -1e6 then return ('%d.0e-9'):format(math.floor(n * 1e9 + 0.5)) end
  return ('%.17e'):format(n)
end

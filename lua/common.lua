-- Shared by the general rules of every script. Times are in us, by the clock of Redis.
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

-- Encodes a fraction for a reply: as whole billionths if they are exact, which is much faster, else as text.
local function fraction(n)
  if n >= 1e6 or n <= -1e6 then return ('%.17e'):format(n) end
  n = n * 1e9 + 0.5
  return n - n % 1
end

-- The kinds of limits for take.lua. A check returns the wait, and a function that takes the
-- cost if told to and returns the other results.
local check = {}

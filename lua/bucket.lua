-- A bucket is the string "tokens time". A tracked bucket (share above 0) appends
-- "total unreported", see quota.Estimate. A missing key is a full bucket.

local function write_bucket(b)
  local value, lowest = ('%s %d'):format(decimal(b.left), now), math.min(0, b.left)
  if b.share > 0 then
    value = value .. ' ' .. decimal(b.total) .. ' ' .. decimal(b.unreported)
    lowest = math.min(lowest, b.total * b.share)
  end
  -- The key lives until the bucket is full in any case, and at most 1e12 ms.
  local ttl = (b.capacity - lowest) / b.refill / 1e3
  redis.call('PSETEX', b.key, integer(ttl < 1e12 and math.floor(ttl) + 1 or 1e12), value)
end

local function read_bucket(key, capacity, refill, share)
  local whole = share > 0 and capacity / share or capacity
  local b = {key = key, capacity = capacity, refill = refill, share = share, whole = whole, left = capacity, total = whole, unreported = 0}
  local value = redis.pcall('GET', key)
  if not value then return b end
  local tokens, time, total, unreported
  if type(value) == 'string' then
    tokens, time, total, unreported = value:match('^(%S+) (%S+) ?(%S*) ?(%S*)')
    tokens, time = finite(tokens), finite(time)
  end
  if not (tokens and time) then
    discard(key)
    return b
  end
  local refilled = math.max(0, now - time) * refill
  b.left = math.min(capacity, tokens + refilled)
  if share > 0 then
    total = finite(total)
    b.total = total and math.min(whole, total + refilled / share) or b.left + whole - capacity
    -- Spending that has refilled needs no report.
    b.unreported = math.min(finite(unreported) or 0, math.max(capacity - b.left, whole - b.total))
  end
  if now < time then write_bucket(b) end -- the clock stepped back: refill continues from now
  return b
end

-- Counts spending of this region in the estimate, and returns what is due to be reported.
local function tally(b, amount, regions, at_once)
  b.total = math.min(b.whole, b.total - amount)
  local unreported = b.unreported + amount
  local due = at_once or math.abs(unreported) + 1e-6 >= math.max(b.total / 10, b.whole / 100) / regions
  b.unreported = due and 0 or unreported
  return due and unreported or 0
end

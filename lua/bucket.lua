-- A bucket is the string "tokens time". A tracked bucket (share above 0) appends
-- "total unreported", see quota.Estimate. A missing key is a full bucket.

local function format_bucket(b)
  if b.whole >= 1e6 or b.left <= -1e6 or b.total <= -1e6 or math.abs(b.unreported) >= 1e6 then
    return (b.tracked and '%.17e %d %.17e %.17e' or '%.17e %d'):format(b.left, now, b.total, b.unreported)
  elseif b.tracked then
    return ('%d.0e-9 %d %d.0e-9 %d.0e-9'):format(fraction(b.left), now, fraction(b.total), fraction(b.unreported))
  end
  return ('%d.0e-9 %d'):format(fraction(b.left), now)
end

local function write_bucket(b)
  -- The key lives until the bucket is full in any case, and at most 1e12 ms.
  local ttl = (b.capacity - math.min(0, b.left, b.total * b.share)) / b.refill / 1e3
  redis.call('PSETEX', b.key, integer(ttl < 1e12 and math.floor(ttl) + 1 or 1e12), format_bucket(b))
end

-- Extends the life of a bucket that is only read, if it was written for a faster refill or a smaller capacity.
local function keep_bucket(b)
  local missing = math.max(b.capacity - b.left, (b.whole - b.total) * b.share)
  local until_full = missing / b.refill / 1e3
  if missing > 0 and redis.call('PTTL', b.key) + 1 < until_full then
    redis.call('PEXPIRE', b.key, integer(math.min(until_full + 1, 1e12)))
  end
end

-- Returns what tokens of an earlier time have become.
local function refilled(tokens, time, refill, capacity) return math.min(capacity, tokens + math.max(0, now - time) * refill) end

-- Sets a bucket to its stored numbers, and adds the refill since. total and unreported may be texts or missing.
local function refill_bucket(b, tokens, time, total, unreported)
  b.left = refilled(tokens, time, b.refill, b.capacity)
  if b.tracked then
    total = finite(total)
    b.total = total and refilled(total, time, b.rate, b.whole) or b.left + b.whole - b.capacity
    -- Spending that has refilled needs no report.
    b.unreported = math.min(finite(unreported) or 0, math.max(b.capacity - b.left, b.whole - b.total))
    -- Nor does a return, after a whole refill. The key expires at about that time, but only to the ms.
    if b.unreported < 0 and refilled(1e-6, time, b.rate, b.whole) == b.whole then b.unreported = 0 end
  end
end

local function read_bucket(key, capacity, refill, share)
  local whole, rate = capacity, refill
  if share > 0 then whole, rate = capacity / share, refill / share end
  local b = {
    key = key, capacity = capacity, refill = refill, left = capacity,
    tracked = share > 0, share = share, whole = whole, rate = rate, total = whole, unreported = 0,
  }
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
  refill_bucket(b, tokens, time, total, unreported)
  if now < time then write_bucket(b) end -- the clock stepped back: refill continues from now
  return b
end

-- Counts spending of this region in the estimate, and returns what is due to be reported.
local function tally(b, amount, regions, at_once)
  b.total = math.min(b.whole, b.total - amount)
  local unreported = b.unreported + amount
  -- Estimates stop at the capacity, so a return of reported tokens cannot wait for later spending to offset it.
  local due = at_once or unreported - 1e-6 <= -1 or math.abs(unreported) + 1e-6 >= math.max(b.total / 10, b.whole / 100) / regions
  b.unreported = due and 0 or unreported
  return due and unreported or 0
end

-- Returns the us until a cost fits, or -1 if it never does.
local function bucket_wait(b, cost)
  if cost <= 0 or cost <= b.left + 1e-6 then return 0 end
  local wait = math.ceil((cost - b.left) / b.refill)
  return (cost > b.capacity + 1e-6 or wait >= 1e15) and -1 or wait
end

function check.bucket(key, capacity, cost, at)
  local b = read_bucket(key, capacity, ARGV[at] + 0, ARGV[at + 1] + 0)
  return 3, bucket_wait(b, cost), function(take)
    local report = 0
    if take and cost > 0 then
      b.left = b.left - cost
      if b.tracked then report = tally(b, cost, ARGV[at + 2] + 0) end
      write_bucket(b)
    else
      keep_bucket(b)
    end
    if not b.tracked then return fraction(b.left), 0, 0, 0, 0 end
    return fraction(b.left), fraction(b.total), fraction(b.unreported), fraction(report), 0
  end
end

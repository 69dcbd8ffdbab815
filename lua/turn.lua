-- Gives a request one turn in several buckets, or none. Follows common.lua and bucket.lua.
-- The turn is the first moment at which every cost fits. A bucket's debt is the line before it.
--
-- KEYS  the buckets, all different and in one hash slot
-- ARGV  for each its capacity, cost, refill per us, and the longest wait in us
-- Returns a reply for each key, as take.lua does: what is left, the us until the cost fits if that is
-- too long (otherwise 0; -1: never), 0, 0, 0, and the us until the turn if it was taken
local ARGUMENTS_PER_KEY = 4
local UNTRACKED = 0

local buckets = {}
local turn = 0
local fits = true
for i, key in ipairs(KEYS) do
  local before = ARGUMENTS_PER_KEY * (i - 1)
  local capacity = ARGV[before + 1] + 0
  local cost = ARGV[before + 2] + 0
  local refill = ARGV[before + 3] + 0
  local max_wait = ARGV[before + 4] + 0

  local b = read_bucket(key, capacity, refill, UNTRACKED)
  b.cost = cost
  b.wait = bucket_wait(b, cost)
  if b.wait >= 0 and b.wait <= max_wait then
    turn = math.max(turn, b.wait)
    b.wait = 0
  else
    fits = false
  end
  buckets[i] = b
end

local replies = {}
for i, b in ipairs(buckets) do
  if fits and b.cost > 0 then
    -- A bucket that is full before the turn refills no further until then.
    -- The turn was rounded up by under 1 us.
    b.left = math.min(b.left, b.capacity - math.max(0, turn - 1) * b.refill) - b.cost
    write_bucket(b)
  else
    extend_ttl(b)
  end

  replies[i] = {fraction(b.left), b.wait, 0, 0, 0, fits and turn or 0}
end
return KEYS[2] and replies or replies[1]

-- Takes from every limit of a request, or from none. Follows common.lua, bucket.lua, set.lua and record.lua.
-- Comparisons allow 1e-6, because fractions do not add up exactly.
--
-- KEYS  one per limit, all different and in one hash slot
-- ARGV  for each key its kind, capacity and cost, and then by kind:
--         bucket  refill per us, share (0: not tracked), regions
--         set     window in us, member
--         quota   regions, force (0 or 1), region, customer, terms, ttl in ms
-- Returns six per key: what is left, the us until the cost fits (0: now, -1: not by waiting), and by kind:
--         bucket  total, unreported, report, 0
--         set     0, 0, 0, 0
--         quota   own spent, own returned, unagreed, created (0 or 1)

-- Each check returns its number of arguments, the wait, and a function that takes the
-- cost if told to and returns the other results.
local check = {}

function check.bucket(key, capacity, cost, at)
  local b, wait = read_bucket(key, capacity, ARGV[at] + 0, ARGV[at + 1] + 0), 0
  if cost > 0 and cost > b.left + 1e-6 then
    wait = math.ceil((cost - b.left) / b.refill)
    if cost > capacity + 1e-6 or wait >= 1e15 then wait = -1 end
  end
  return 3, wait, function(take)
    local report = 0
    if take and cost > 0 then
      b.left = b.left - cost
      if b.share > 0 then report = tally(b, cost, ARGV[at + 2] + 0) end
      write_bucket(b)
    end
    if b.share == 0 then return decimal(b.left), 0, 0, 0, 0 end
    return decimal(b.left), decimal(b.total), decimal(b.unreported), decimal(report), 0
  end
end

function check.set(key, capacity, cost, at)
  local window, member = ARGV[at] + 0, ARGV[at + 1]
  local time, members = read_set(key, window)
  local left, need, wait = capacity - members, cost, 0
  if (finite(redis.call('ZSCORE', key, member)) or 0) > time then need = 0 end -- a renewal is free
  if need > 0 and need > left + 1e-6 then
    wait = -1
    if cost <= capacity + 1e-6 then
      local rank = integer(math.ceil(need - left - 1e-6) - 1 - members) -- of the last member that must end, from the end
      wait = redis.call('ZRANGE', key, rank, rank, 'WITHSCORES')[2] - time
    end
  end
  return 2, wait, function(take)
    if take and cost > 0 then
      left = left - need
      redis.call('ZADD', key, integer(time + window), member)
      redis.call('PEXPIRE', key, integer(math.floor(window / 1e3) + 1))
    end
    return decimal(left), 0, 0, 0, 0
  end
end

function check.quota(key, limit, cost, at)
  local r = read_record(key) or create_record(key, unpack(ARGV, at + 2, at + 5))
  local spent, room = r.spent + r.others, limit + r.credit + r.returned
  local fits = cost == 0 or ARGV[at + 1] == '1' or spent + cost <= room and (spent + cost - r.agreed) * ARGV[at] <= room - r.agreed
  return 6, fits and 0 or -1, function(take)
    if take and cost > 0 then
      spent, r.spent = spent + cost, r.spent + cost
      redis.call('HSET', key, 's', integer(r.spent))
    end
    return room - spent, r.spent, r.returned, spent - r.agreed, r.created or 0
  end
end

local waits, finish, fits, at = {}, {}, true, 1
for i = 1, #KEYS do
  local arguments, wait, last_step = check[ARGV[at]](KEYS[i], ARGV[at + 1] + 0, ARGV[at + 2] + 0, at + 3)
  waits[i], finish[i] = wait, last_step
  fits, at = fits and wait == 0, at + 3 + arguments
end
local result = {0, 0, 0, 0, 0, 0}
for i = 1, #KEYS do
  local n, left, a, b, c, d = 6 * i, finish[i](fits)
  result[n - 5] = left
  result[n - 4] = waits[i]
  result[n - 3] = a
  result[n - 2] = b
  result[n - 1] = c
  result[n] = d
end
return result

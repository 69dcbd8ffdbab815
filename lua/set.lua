-- A sliding log or concurrency limit is a sorted set, scored by the time at which each member ends.
-- No call changes more than MAX_MEMBERS members. When a shorter window affects more than
-- that, the set's clock moves forward instead; the member SHIFT holds minus that offset.
local MAX_MEMBERS, SHIFT = 256, '\0'

-- Returns the time on the set's clock and the number of members that have not ended.
local function read_set(key, window)
  local shift = redis.pcall('ZSCORE', key, SHIFT)
  if type(shift) == 'table' then
    discard(key)
    return now, 0
  end
  local time = now + math.max(0, -(finite(shift) or 0))
  local latest = integer(time + window)
  local too_late = redis.call('ZRANGEBYSCORE', key, '(' .. latest, '+inf', 'LIMIT', 0, MAX_MEMBERS + 1)
  if #too_late > MAX_MEMBERS then
    local last = finite(redis.call('ZRANGE', key, -1, -1, 'WITHSCORES')[2])
    if not last or last > 2 ^ 53 then
      discard(key)
      return now, 0
    end
    time = last - window
    redis.call('ZADD', key, integer(now - time), SHIFT)
  else
    for _, member in ipairs(too_late) do redis.call('ZADD', key, latest, member) end
  end
  local ended = redis.call('ZRANGEBYSCORE', key, 0, integer(time), 'LIMIT', 0, MAX_MEMBERS)
  if #ended > 0 then redis.call('ZREM', key, unpack(ended)) end
  return time, redis.call('ZCOUNT', key, '(' .. integer(time), '+inf')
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
    return fraction(left), 0, 0, 0, 0
  end
end

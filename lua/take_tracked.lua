-- A shortcut in front of take.lua, for one tracked bucket of under a million tokens in all regions.
-- It admits when the stored numbers are not negative, and leaves every other case to take.lua.
-- The arithmetic is that of bucket.lua, in billionths of a token.
--
-- KEYS, ARGV  as for take.lua, followed by the time to refill completely in ms
-- Returns the stored value, followed by the report if one is due
do
  local key, call, args = KEYS[1], redis.call, ARGV
  local clock = call('TIME')
  local now = clock[1] * 1e6 + clock[2]
  local capacity, cost, share = args[2] * 1e9, args[3] * 1e9, args[5] + 0
  local whole = capacity / share
  local left, total, unreported, time = capacity, whole, 0, nil

  local value = redis.pcall('GET', key)
  local readable = not value
  if type(value) == 'string' then
    left, time, total, unreported = value:match('^(%d+)%.0e%-9 (%d+) (%d+)%.0e%-9 (%d+)%.0e%-9$')
    local elapsed = time and now - time
    readable = elapsed and elapsed >= 0
    if readable then
      local refilled = elapsed * args[4] * 1e9
      left, total, unreported = left + refilled, total + refilled / share, unreported + 0
      if left > capacity then left = capacity end
      if total > whole then total = whole end
      local spent = capacity - left
      if whole - total > spent then spent = whole - total end
      if unreported > spent then unreported = spent end
    end
  end

  if readable and cost <= left and cost <= total then
    left, total, unreported = left - cost, total - cost, unreported + cost
    local in_all_regions = (unreported + 1e3) * args[6]
    local due = in_all_regions >= total / 10 and in_all_regions >= whole / 100
    -- %d truncates, so adding a half rounds.
    value = ('%d.0e-9 %d %d.0e-9 %d.0e-9'):format(left + 0.5, now, total + 0.5, due and 0 or unreported + 0.5)
    call('PSETEX', key, args[7], value)
    return due and ('%s %d.0e-9'):format(value, unreported + 0.5) or value
  end
end

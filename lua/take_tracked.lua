-- A shortcut in front of take.lua, for one tracked bucket of under a million tokens in all regions.
-- It admits when the stored numbers are from 0 to the capacity and the share has not moved, and
-- leaves every other case to take.lua.
-- The arithmetic is that of bucket.lua, in billionths of a token.
--
-- KEYS, ARGV  as for take.lua, followed by the time to refill completely in ms
-- Returns the stored numbers, followed by the report if one is due
do
  local EPSILON = 1e3
  local REPORT_DIVISOR = 10
  local MIN_REPORT_DIVISOR = 100

  local call = redis.call
  local args = ARGV
  local key = KEYS[1]
  local capacity = args[2] * 1e9
  local cost = args[3] * 1e9
  local refill = args[4]
  local share = args[5] + 0
  local regions = args[6]
  local capacity_share = args[7]
  local ttl = args[8]
  local whole = capacity / share

  local clock = call('TIME')
  local now = clock[1] * 1e6 + clock[2]

  local left = capacity
  local total = whole
  local unreported = 0
  local value = redis.pcall('GET', key)
  local readable = not value
  if type(value) == 'string' then
    local time, stored_share
    left, time, total, unreported, stored_share =
      value:match('^(%d+)%.0e%-9 (%d+) (%d+)%.0e%-9 (%d+)%.0e%-9 ?s?=?(%d*)$')
    local elapsed = time and now - time
    readable = elapsed and elapsed >= 0 and stored_share == capacity_share and left - EPSILON <= capacity

    if readable then
      local refilled = elapsed * refill * 1e9
      left = left + refilled
      total = total + refilled / share
      if left > capacity then left = capacity end
      if total > whole then total = whole end

      -- Spending that has refilled needs no report.
      unreported = unreported + 0
      local spent = capacity - left
      if whole - total > spent then spent = whole - total end
      if unreported > spent then unreported = spent end
    end
  end

  if readable and cost <= left and cost <= total then
    left = left - cost
    total = total - cost
    unreported = unreported + cost

    local in_all_regions = (unreported + EPSILON) * regions
    local due = in_all_regions >= total / REPORT_DIVISOR and in_all_regions >= whole / MIN_REPORT_DIVISOR

    -- %d truncates, so adding a half rounds.
    value = ('%d.0e-9 %d %d.0e-9 %d.0e-9'):format(left + 0.5, now, total + 0.5, due and 0 or unreported + 0.5)
    call('PSETEX', key, ttl, capacity_share == '' and value or value .. ' s=' .. capacity_share)
    return due and ('%s %d.0e-9'):format(value, unreported + 0.5) or value
  end
end

-- A shortcut for a bucket of under a million tokens that can have a home, and a cost above 0.
-- It decides at a home, and admits from a part, as long as no claim is due or undecided
-- and the share has not moved. In every other case it changes and returns nothing.
--
-- The rules are those of home_check.lua, in billionths of a token. Most checks run nothing else,
-- so it is one function with its own constants: Redis would allocate for each outer name on each call.
--
-- The bucket's arguments for take.lua follow ARGV[at]. The last of ARGV is the time to refill completely in ms.
-- Returns the bucket's six results of take.lua, and the stored value of a part that has no report due.
local function follow_shortcut(key, at)
  local EPSILON = 1e3
  local call = redis.call
  local args = ARGV
  local cost = args[at + 3] * 1e9
  local whole = args[at + 7] * 1e9
  local rate = args[at + 8]
  local claims = args[at + 10]

  local clock = call('TIME')
  local now = clock[1] * 1e6 + clock[2]
  local value = redis.pcall('GET', key)
  if value and value.err then return end -- a key of another type

  local is_home = value and value:find(' h ', 1, true)
  if is_home then
    local MINUTE = 60e6
    local HOME_NO_ROUND_DUE = 'h 0'
    local voters_now = args[at + 9]
    rate = rate * 1e9

    -- The pattern fails for a home that is in debt or renewing. The returns cover renewal_due.
    local left, time, spent, strays, unchanged, voters, ends_at, tenure =
      value:match('^(%d+)%.0e%-9 (%d+) %- %- h (%d+) (%d+) ((%d+) (%d+) (%d+) 0 .*)')
    if voters ~= voters_now or claims == 'none' then return end

    local elapsed = now - time
    local tenure_left = ends_at - now
    if elapsed < 0 or tenure / 2 >= tenure_left or whole / rate >= tenure_left then return end

    left = left + elapsed * rate
    if left > whole then left = whole end

    local fits = cost <= left + EPSILON
    spent = fits and spent + cost / 1e9 or spent + 0
    if spent * 1e9 >= whole and spent * 1e9 >= rate * MINUTE then return end

    local wait = 0
    if fits then
      left = left - cost
    elseif cost > whole + EPSILON then
      wait = -1 -- never
    else
      wait = math.ceil((cost - left) / rate)
    end
    left = left + 0.5
    left = left - left % 1

    if fits or strays ~= '0' then
      if strays ~= '0' then strays = strays - 1 end
      call('SET', key, ('%d.0e-9 %d - - h %d %s %s'):format(left, now, spent, strays, unchanged), 'KEEPTTL')
    end
    return left, wait, 0, 0, 0, HOME_NO_ROUND_DUE
  end

  local CLAIM_BELOW_LEVEL = 0.5
  local PART_NO_ROUND_DUE = 'p 0'
  local capacity = args[at + 2] * 1e9
  local refill = args[at + 4]
  local regions = args[at + 6]
  local capacity_share = args[at + 12]

  -- A missing key is a full part, with no pause and no claim.
  local left = capacity
  local total = whole
  local unreported = 0
  local paused_until = 0
  local unchanged = '0 0'
  if value then
    -- The pattern fails for an away copy, a part that is claiming, and negative numbers.
    local time, stored_share
    left, time, total, unreported, unchanged, paused_until, stored_share =
      value:match('^(%d+)%.0e%-9 (%d+) (%d+)%.0e%-9 (%d+)%.0e%-9 p %d+ %d ((%d+) 0[^=]*=?(.*))')
    if not time or stored_share ~= capacity_share or left - EPSILON > capacity then return end
    unreported = unreported + 0
    paused_until = paused_until + 0

    local elapsed = (now - time) * 1e9
    if elapsed < 0 then return end
    left = left + elapsed * refill
    total = total + elapsed * rate
    if left > capacity then left = capacity end
    if total > whole then total = whole end

    -- Spending that has refilled needs no report.
    local spent = capacity - left
    if whole - total > spent then spent = whole - total end
    if unreported > spent then unreported = spent end
  elseif capacity_share ~= '' then
    unchanged = '0 0 s=' .. capacity_share
  end
  if cost > left or cost > total then return end

  local busy = left < capacity - EPSILON
  left = left - cost
  total = total - cost

  local report = 0
  if regions ~= '0' then -- as tally in bucket.lua
    local REPORT_DIVISOR = 10
    local MIN_REPORT_DIVISOR = 100
    unreported = unreported + cost
    local in_all_regions = (unreported + EPSILON) * regions
    if in_all_regions >= total / REPORT_DIVISOR and in_all_regions >= whole / MIN_REPORT_DIVISOR then
      report = unreported
      unreported = 0
    end
  end

  local wants_claim = busy and (report > 0 or left < capacity * CLAIM_BELOW_LEVEL)
  if wants_claim and paused_until <= now and claims == 'any' then return end

  local ttl = args[#args]
  if paused_until > 0 then -- as expires_at in home_value.lua
    local IDLE_AFTER_MS = 60e3
    ttl = ('%d'):format(math.max(ttl, (paused_until - now) / 1e3 + 1, IDLE_AFTER_MS + 1))
  end

  -- %d truncates, and so does the reply, so adding a half rounds.
  left = left + 0.5
  total = total + 0.5
  unreported = unreported + 0.5
  local form = busy and '%d.0e-9 %d %d.0e-9 %d.0e-9 p %d 1 %s' or '%d.0e-9 %d %d.0e-9 %d.0e-9 p %d 0 %s'
  value = form:format(left, now, total, unreported, now, unchanged)
  call('PSETEX', key, ttl, value)
  return left, 0, total, unreported, report + 0.5, PART_NO_ROUND_DUE, report == 0 and value
end

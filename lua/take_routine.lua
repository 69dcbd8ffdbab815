-- A shortcut in front of take.lua, for a bucket that suits home_shortcut.lua and a quota, in either order.
-- It decides when the record is routine or new, and the cost fits the region's allowance.
-- The rules are those of record_check.lua.
--
-- KEYS, ARGV  as for take.lua, followed by the bucket's time to refill completely in ms
-- Returns the reply of take.lua
do
  local FOLLOW_ARGUMENTS = 9
  local quota_first = ARGV[1] == 'quota'
  local record = KEYS[quota_first and 1 or 2]
  local bucket = KEYS[quota_first and 2 or 1]
  local before_quota = quota_first and 0 or 3 + FOLLOW_ARGUMENTS
  local before_bucket = quota_first and 3 + QUOTA_ARGUMENTS or 0

  local limit = ARGV[before_quota + 2] + 0
  local cost = ARGV[before_quota + 3] + 0
  local regions = ARGV[before_quota + 4]
  local mode = ARGV[before_quota + 5]
  local region = ARGV[before_quota + 6]
  local customer = ARGV[before_quota + 7]
  local terms = ARGV[before_quota + 8]
  local ttl = ARGV[before_quota + 9]
  local plans = ARGV[before_quota + 10]
  local time = ARGV[before_quota + 11]
  local included = ARGV[before_quota + 12]
  local final = ARGV[before_quota + 13] == '1'

  -- The record before the charge. flags stays nil unless it is routine or new.
  local flags
  local checked
  local spent = 0
  local returned = 0
  local unagreed = 0
  local rest = limit

  local f = redis.pcall('HMGET', record, 'w', 'h', 'o', 'j', 'x', 'n', 'p', 't', 'i', 'm', 'k', 'a', 's', 'r', 'y', 'z')
  local life = shard_life()
  local writer = f[1] or ''
  local same_life = f[2] == life or life == ''
  local others = f[3]
  local only_spender = others and others == (f[4] or '0')
  local void = f[5] or '0'
  local compared = not f[6]
  local same_terms = f[7] == plans and f[8] == terms and f[9] == included
  local stored_time = f[10]

  if only_spender and same_terms and same_life and compared then
    local former = others == '0' and 0 or tonumber(others) -- nearly always 0, and parsing is slow
    local credit = tonumber(f[11])
    local agreed = tonumber(f[12])
    spent = tonumber(f[13])
    returned = tonumber(f[14])
    checked = tonumber(stored_time)
    local synced = f[15]
    local reported = f[16]

    local readable = former and credit and agreed and spent and returned and checked
      and (former + credit + agreed + spent + returned + checked) * 0 == 0
    if readable and agreed > 0 and void == '0' then
      flags = COMPARED + routine_flags(spent + returned, synced, reported)
      unagreed = former + spent - agreed
      rest = limit + credit + returned - former - spent
    end
  elseif not others and final and cost > 0 and time + 0 >= 0 and redis.call('EXISTS', record) == 0 then
    flags = CREATED + FRESH + (mode == 'cautious' and UNCOMPARED or 0)
  end

  local fits = cost <= rest and fits_allowance(cost, rest, unagreed, regions)
  if flags and mode ~= 'probe' and (fits or mode == 'force') then
    local left, wait, total, unreported, report, state = follow_shortcut(bucket, before_bucket)

    if left and wait == 0 and cost > 0 then
      spent = spent + cost
      unagreed = unagreed + cost
      rest = rest - cost
      if others then
        redis.call('HSET', record, 's', ('%d'):format(spent), 'm', time + 0 >= checked and time or stored_time)
      else
        local clock = redis.call('TIME')
        writer = ('%s@%d'):format(region, clock[1] * 1e6 + clock[2])
        redis.call('HSET', record, 'w', writer, 's', ('%d'):format(cost), 'r', '0', 'o', '0', 'k', '0', 'a', '0',
          'c', customer, 't', terms, 'h', life, 'n', '1', 'i', included, 'p', plans, 'm', time)
        if ttl ~= '' then redis.call('PEXPIRE', record, ttl) end
      end
    end

    if left and quota_first then
      return {rest, 0, spent, returned, unagreed, flags, left, wait, total, unreported, report, state, writer}
    elseif left then
      return {left, wait, total, unreported, report, state, rest, 0, spent, returned, unagreed, flags, writer}
    end
  end
end

-- A shortcut in front of take.lua, for a bucket that suits home_shortcut.lua and a quota, in either order.
-- It decides when the record is routine or new, and the cost fits the region's allowance. The rules are those of record.lua.
--
-- KEYS, ARGV  as for take.lua, followed by the bucket's time to refill completely in ms
-- Returns the reply of take.lua
do
  -- q and b are the numbers of arguments before those of the quota and of the bucket.
  local record, bucket, q, b = KEYS[2], KEYS[1], 11, 0
  if ARGV[1] == 'quota' then record, bucket, q, b = KEYS[1], KEYS[2], 0, 13 end
  local limit, cost, regions, mode, region, customer, terms, ttl, plans, time, included, final = unpack(ARGV, q + 2, q + 13)
  local others, void, uncompared, stored_plans, stored_terms, stored_included, spent, returned, credit, agreed, stored_time, synced, reported, writer, stored_life, former =
    unpack(redis.pcall('HMGET', record, 'o', 'x', 'n', 'p', 't', 'i', 's', 'r', 'k', 'a', 'm', 'y', 'z', 'w', 'h', 'j'))
  local life = shard_life()
  cost = cost + 0

  local only_spender = others and others == (former or '0')
  local same_terms = stored_plans == plans and stored_terms == terms and stored_included == included
  if mode ~= 'probe' and only_spender and same_terms and (stored_life == life or life == '') then
    former, spent, returned, credit, agreed = tonumber(others), tonumber(spent), tonumber(returned), tonumber(credit), tonumber(agreed)
    local checked = tonumber(stored_time)
    local readable = former and spent and returned and credit and agreed and checked and (former + spent + returned + credit + agreed + checked) * 0 == 0
    if readable then
      local rest, unagreed = limit + credit + returned - former - spent, former + spent - agreed
      local flags = routine_flags(not uncompared, agreed, 0, tonumber(void or 0), true, spent + returned, synced, reported)
      local fits = cost <= rest and (unagreed + cost) * regions <= rest + unagreed
      if flags > 0 and (fits or mode == 'force') then
        local left, wait, total, unreported, report, state = follow_shortcut(bucket, b)
        if left then
          if wait == 0 and cost > 0 then
            spent, rest, unagreed = spent + cost, rest - cost, unagreed + cost
            redis.call('HSET', record, 's', ('%d'):format(spent), 'm', time + 0 >= checked and time or stored_time)
          end
          if q == 0 then return {rest, 0, spent, returned, unagreed, flags, left, wait, total, unreported, report, state, writer or ''} end
          return {left, wait, total, unreported, report, state, rest, 0, spent, returned, unagreed, flags, writer or ''}
        end
      end
    end
  elseif mode ~= 'probe' and not others and final == '1' and time + 0 >= 0 and redis.call('EXISTS', record) == 0 then
    limit = limit + 0
    local fits = cost * regions <= limit and cost <= limit
    if cost > 0 and (fits or mode == 'force') then
      local left, wait, total, unreported, report, state = follow_shortcut(bucket, b)
      if left then
        local flags = mode == 'cautious' and 3 or 1
        spent, writer = 0, ''
        if wait == 0 then
          local clock = redis.call('TIME')
          spent, writer = cost, ('%s@%d'):format(region, clock[1] * 1e6 + clock[2])
          redis.call('HSET', record, 'w', writer, 's', ('%d'):format(cost), 'r', '0', 'o', '0', 'k', '0', 'a', '0', 'c', customer, 't', terms,
            'h', life, 'n', '1', 'i', included, 'p', plans, 'm', time)
          if ttl ~= '' then redis.call('PEXPIRE', record, ttl) end
        end
        if q == 0 then return {limit - spent, 0, spent, 0, spent, flags, left, wait, total, unreported, report, state, writer} end
        return {left, wait, total, unreported, report, state, limit - spent, 0, spent, 0, spent, flags, writer}
      end
    end
  end
end

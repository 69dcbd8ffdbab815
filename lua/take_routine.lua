-- A shortcut in front of take.lua, for a bucket that suits home_shortcut.lua and a quota, in either order.
-- It decides when the record is routine or new, and the cost fits the region's allowance. The rules are those of record.lua.
--
-- KEYS, ARGV  as for take.lua, followed by the bucket's time to refill completely in ms
-- Returns the reply of take.lua
do
  local args, record, bucket, q, b = ARGV, KEYS[2], KEYS[1], 11, 0
  if args[1] == 'quota' then record, bucket, q, b = KEYS[1], KEYS[2], 0, 13 end
  local f, life = redis.pcall('HMGET', record, 'o', 'x', 'n', 'p', 't', 'i', 's', 'r', 'k', 'a', 'm', 'y', 'z', 'w', 'h', 'j'), shard_life()
  if f[1] and f[1] == (f[16] or '0') and f[4] == args[q + 10] and f[5] == args[q + 8] and f[6] == args[q + 12] and (f[15] == life or life == '') then
    local former, spent, returned, credit, agreed, checked = tonumber(f[1]), tonumber(f[7]), tonumber(f[8]), tonumber(f[9]), tonumber(f[10]), tonumber(f[11])
    if former and spent and returned and credit and agreed and checked and (former + spent + returned + credit + agreed + checked) * 0 == 0 then
      local cost, rest, unagreed = args[q + 3] + 0, args[q + 2] + credit + returned - former - spent, former + spent - agreed
      local flags = routine_flags(not f[3], agreed, 0, tonumber(f[2] or 0), true, spent + returned, f[12], f[13])
      local fits = cost <= rest and (unagreed + cost) * args[q + 4] <= rest + unagreed
      if flags > 0 and (fits or args[q + 5] == 'force') then
        local left, wait, total, unreported, report, state = follow_shortcut(bucket, b)
        if left then
          if wait == 0 and cost > 0 then
            spent, rest, unagreed = spent + cost, rest - cost, unagreed + cost
            redis.call('HSET', record, 's', ('%d'):format(spent), 'm', args[q + 11] + 0 >= checked and args[q + 11] or f[11])
          end
          if q == 0 then return {rest, 0, spent, returned, unagreed, flags, left, wait, total, unreported, report, state, f[14] or ''} end
          return {left, wait, total, unreported, report, state, rest, 0, spent, returned, unagreed, flags, f[14] or ''}
        end
      end
    end
  elseif not f[1] and args[q + 13] == '1' and args[q + 11] + 0 >= 0 and redis.call('EXISTS', record) == 0 then
    local cost, limit, mode = args[q + 3] + 0, args[q + 2] + 0, args[q + 5]
    if cost > 0 and (mode == 'force' or cost * args[q + 4] <= limit and cost <= limit) then
      local left, wait, total, unreported, report, state = follow_shortcut(bucket, b)
      if left then
        local spent, writer, flags = 0, '', mode == 'cautious' and 3 or 1
        if wait == 0 then
          local clock = redis.call('TIME')
          spent, writer = cost, ('%s@%d'):format(args[q + 6], clock[1] * 1e6 + clock[2])
          redis.call('HSET', record, 'w', writer, 's', ('%d'):format(cost), 'r', '0', 'o', '0', 'k', '0', 'a', '0', 'c', args[q + 7], 't', args[q + 8],
            'h', life, 'n', '1', 'i', args[q + 12], 'p', args[q + 10], 'm', args[q + 11])
          if args[q + 9] ~= '' then redis.call('PEXPIRE', record, args[q + 9]) end
        end
        if q == 0 then return {limit - spent, 0, spent, 0, spent, flags, left, wait, total, unreported, report, state, writer} end
        return {left, wait, total, unreported, report, state, limit - spent, 0, spent, 0, spent, flags, writer}
      end
    end
  end
end

-- A shortcut in front of update.lua, for a record that holds the charges of one writer and their terms, and nothing else.
-- Every new record takes both of its cases: the other regions store it, and its own region notes their answers.
--
-- KEYS, ARGV  as for update.lua; the last pair is the writer, and the only other one is agreed
-- Returns the record's writer, agreed, synced and reported changes, and compared (0 or 1); otherwise the reply of update.lua
do
  local key, call, args, life = KEYS[1], redis.call, ARGV, shard_life()
  local size, name, counts = redis.pcall('HLEN', key), args[#args - 1], args[#args]
  local spent, agreed, compared = counts:sub(1, -3), #args > 15 and args[15] or '0', args[10] == '1'
  if size == 0 then
    local clock = call('TIME')
    local time = ('%d'):format(clock[1] * 1e6 + clock[2])
    if name:match('^@(.*)@') ~= args[1] then
      local writer = args[1] .. '@' .. time
      call('HSET', key, 'w', writer, 'h', life, 'q', time, 's', '0', 'r', '0', 'o', spent, 'k', '0', 'a', agreed, 'c', args[2], 't', args[3],
        'p', args[11], 'm', args[12], 'i', args[13], name, counts)
      if not compared then call('HSET', key, 'n', '1') end
      if args[4] ~= '' then call('PEXPIRE', key, args[4]) end
      return {writer, agreed + 0, 0, 0, compared and 1 or 0}
    end
  elseif type(size) == 'number' then
    local f = call('HMGET', key, 'w', 's', 'r', 'o', 'k', 'c', 't', 'p', 'm', 'i', 'a', 'y', 'z', 'n', 'h')
    local writer, known, synced, reported = f[1], tonumber(f[11] or ''), tonumber(f[12] or 0), tonumber(f[13] or 0)
    if writer and '@' .. writer == name and f[2] == spent and f[3] == '0' and f[4] == '0' and f[5] == '0' and f[6] and f[7] == args[3]
      and f[8] == args[11] and f[9] == args[12] and f[10] == args[13] and known and synced and reported and (known + synced + reported) * 0 == 0
      and f[15] == life and size == 12 + (f[12] and 1 or 0) + (f[13] and 1 or 0) + (f[14] and 1 or 0) then
      if agreed + 0 > known then known = agreed + 0; call('HSET', key, 'a', agreed) end
      if args[6] == writer and args[7] + 0 > synced then synced = args[7] + 0; call('HSET', key, 'y', args[7]) end
      if args[8] == writer and args[9] + 0 > reported then reported = args[9] + 0; call('HSET', key, 'z', args[9]) end
      if compared and f[14] then call('HDEL', key, 'n') end
      return {writer, known, synced, reported, (compared or not f[14]) and 1 or 0}
    end
  end
end

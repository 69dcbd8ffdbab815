-- A shortcut in front of update.lua, for a record that holds the charges of one writer and their terms,
-- and nothing else. Every new record takes both of its cases: the other regions store it, and its own
-- region notes their answers.
--
-- KEYS, ARGV  as for update.lua; the last pair is the writer, and the only other one is agreed
-- Returns the record's writer, agreed, synced and reported changes, and compared (0 or 1),
-- or else the reply of update.lua
do
  local key = KEYS[1]
  local region = ARGV[1]
  local customer = ARGV[2]
  local terms = ARGV[3]
  local ttl = ARGV[4]
  local agreed = ARGV[FIRST_PAIR] == 'a' and ARGV[FIRST_PAIR + 1] or '0'
  local name = ARGV[#ARGV - 1]
  local counts = ARGV[#ARGV]
  local spent = counts:sub(1, -3) -- nothing is returned

  local life = shard_life()
  local size = redis.pcall('HLEN', key)

  if size == 0 and name:match('^@(.*)@') ~= region then
    local clock = redis.call('TIME')
    local now = ('%d'):format(clock[1] * 1e6 + clock[2])
    local writer = region .. '@' .. now

    redis.call('HSET', key, 'w', writer, 'h', life, 'q', now, 's', '0', 'r', '0', 'o', spent, 'k', '0', 'a', agreed,
      'c', customer, 't', terms, 'p', update.plans, 'm', update.checked, 'i', update.included, name, counts)
    if not update.compared then redis.call('HSET', key, 'n', '1') end
    if ttl ~= '' then redis.call('PEXPIRE', key, ttl) end
    return {writer, agreed + 0, 0, 0, update.compared and 1 or 0}
  end

  if type(size) == 'number' and size > 0 then
    local REQUIRED_FIELDS = 12
    local r = read_fields(key)
    local known = tonumber(r.agreed or '')
    local synced = tonumber(r.synced or 0)
    local reported = tonumber(r.reported or 0)

    local same_writer = r.writer and '@' .. r.writer == name and r.life == life
    local same_counts = r.spent == spent and r.returned == '0' and r.others == '0' and r.credit == '0'
    local same_terms = r.terms == terms and r.plans == update.plans and r.checked == update.checked
      and r.included == update.included
    local readable = known and synced and reported and (known + synced + reported) * 0 == 0
    local marks = (r.synced and 1 or 0) + (r.reported and 1 or 0) + (r.uncompared and 1 or 0)

    if same_writer and same_counts and same_terms and readable
      and size == REQUIRED_FIELDS + marks and redis.call('HGET', key, 'c') then
      if agreed + 0 > known then
        known = agreed + 0
        redis.call('HSET', key, 'a', agreed)
      end
      if update.synced_writer == r.writer and update.synced_changes + 0 > synced then
        synced = update.synced_changes + 0
        redis.call('HSET', key, 'y', update.synced_changes)
      end
      if update.reported_writer == r.writer and update.reported_changes + 0 > reported then
        reported = update.reported_changes + 0
        redis.call('HSET', key, 'z', update.reported_changes)
      end

      if update.compared and r.uncompared then redis.call('HDEL', key, 'n') end
      return {r.writer, known, synced, reported, (update.compared or not r.uncompared) and 1 or 0}
    end
  end
end

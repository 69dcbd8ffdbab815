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
      'c', customer, 't', terms, 'p', sent_plans, 'm', sent_checked, 'i', sent_included, name, counts)
    if not sent_compared then redis.call('HSET', key, 'n', '1') end
    if ttl ~= '' then redis.call('PEXPIRE', key, ttl) end
    return {writer, agreed + 0, 0, 0, sent_compared and 1 or 0}
  end

  if type(size) == 'number' and size > 0 then
    local REQUIRED_FIELDS = 11
    local f = redis.call('HMGET', key, 'w', 'h', 's', 'r', 'o', 'k', 'c', 't', 'p', 'm', 'i', 'a', 'y', 'z', 'n')
    local writer = f[1]
    local same_life = f[2] == life
    local same_spent = f[3] == spent
    local no_other_counts = f[4] == '0' and f[5] == '0' and f[6] == '0'
    local same_account = f[7] and f[8] == terms
    local included = f[11] -- a check over several hash slots leaves it to this update
    local same_check = f[9] == sent_plans and f[10] == sent_checked and (included or sent_included) == sent_included
    local known = tonumber(f[12])
    local synced = tonumber(f[13] or 0)
    local reported = tonumber(f[14] or 0)
    local uncompared = f[15]
    local optional = (included and 1 or 0) + (f[13] and 1 or 0) + (f[14] and 1 or 0) + (uncompared and 1 or 0)

    local same_counts = writer and '@' .. writer == name and same_life and same_spent and no_other_counts
    local readable = known and synced and reported and (known + synced + reported) * 0 == 0
    if same_counts and same_account and same_check and readable and size == REQUIRED_FIELDS + optional then
      if not included then redis.call('HSET', key, 'i', sent_included) end
      if agreed + 0 > known then
        known = agreed + 0
        redis.call('HSET', key, 'a', agreed)
      end
      if synced_writer == writer and synced_changes + 0 > synced then
        synced = synced_changes + 0
        redis.call('HSET', key, 'y', synced_changes)
      end
      if reported_writer == writer and reported_changes + 0 > reported then
        reported = reported_changes + 0
        redis.call('HSET', key, 'z', reported_changes)
      end

      if sent_compared and uncompared then redis.call('HDEL', key, 'n') end
      return {writer, known, synced, reported, (sent_compared or not uncompared) and 1 or 0}
    end
  end
end

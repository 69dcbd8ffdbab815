-- A usage record is a hash, see quota.Record. Field names are short because there is one per customer:
--   w  this region's writer    s, r  its spent and returned    @NAME  "spent returned" of another writer
--   g  granted    v  waived    a  agreed
--   o  the other writers' spent    k  granted + waived + the other writers' returned
--   y, z  s + r as last synced, and as last reported    c  the customer    t  the terms of the account

-- Returns the numbers that a check needs, or nil when there is no record.
local function read_record(key)
  local f = redis.pcall('HMGET', key, 's', 'r', 'o', 'k', 'a')
  local r = {spent = finite(f[1]), returned = finite(f[2]), others = finite(f[3]), credit = finite(f[4]), agreed = finite(f[5])}
  if r.spent and r.returned and r.others and r.credit and r.agreed then return r end
  if redis.call('EXISTS', key) == 1 then discard(key) end
end

-- ttl is in ms, or empty for a record that never expires.
local function create_record(key, region, customer, terms, ttl)
  redis.call('HSET', key, 'w', region .. '@' .. integer(now), 's', '0', 'r', '0', 'o', '0', 'k', '0', 'a', '0', 'c', customer, 't', terms)
  if ttl ~= '' then redis.call('PEXPIRE', key, ttl) end
  return {spent = 0, returned = 0, others = 0, credit = 0, agreed = 0, created = 1}
end

function check.quota(key, limit, cost, at)
  local r = read_record(key) or create_record(key, unpack(ARGV, at + 2, at + 5))
  local spent, room = r.spent + r.others, limit + r.credit + r.returned
  local fits = cost == 0 or ARGV[at + 1] == '1' or spent + cost <= room and (spent + cost - r.agreed) * ARGV[at] <= room - r.agreed
  return 6, fits and 0 or -1, function(take)
    if take and cost > 0 then
      spent, r.spent = spent + cost, r.spent + cost
      redis.call('HSET', key, 's', integer(r.spent))
    end
    return room - spent, r.spent, r.returned, spent - r.agreed, r.created or 0
  end
end

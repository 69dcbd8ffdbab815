-- What checks and edits of a usage record share. Follows life.lua, record_read.lua and common.lua.

-- How long after q a region may overdraw, in µs.
local OVERDRAFT_PAUSE = 60e6

-- Keeps the counts of a stored record under its writer's name, and starts a new writer.
-- Other copies may know higher counts of the old one, below which new usage would vanish.
local function end_writer(key, r, region)
  if r.spent + r.returned > 0 then
    redis.call('HSET', key, '@' .. (r.writer or region), ('%d %d'):format(r.spent, r.returned))
  end
  r.others = r.others + r.spent
  r.former = r.former + r.spent
  r.credit = r.credit + r.returned

  local writer = region .. '@' .. integer(now)
  r.writer = writer ~= r.writer and writer or region .. '@' .. integer(now + 1)
  r.ended = true
  r.spent = 0
  r.returned = 0
  r.synced = '-1'
  r.reported = '-1'
  r.compared = false
  r.doubt = r.doubt or 'restarted'

  redis.call('HSET', key, 'w', r.writer, 'h', r.life, 's', '0', 'r', '0', 'o', integer(r.others),
    'j', integer(r.former), 'k', integer(r.credit + r.void), 'y', '-1', 'z', '-1', 'n', r.doubt)
end

-- Returns read_fields with numbers, under a writer of this life. Those of a record that is not stored are 0.
local function read_record(key, region)
  local r = read_fields(key)
  local life = shard_life()
  local same_life = life == '' or life == r.life
  r.life = life
  r.spent = finite(r.spent)
  r.returned = finite(r.returned)
  r.others = finite(r.others)
  r.credit = finite(r.credit)
  r.agreed = finite(r.agreed)

  if r.spent and r.returned and r.others and r.credit and r.agreed then
    r.stored = true
    r.former = finite(r.former) or 0
    r.void = finite(r.void) or 0
    r.credit = r.credit - r.void
    r.checked = finite(r.checked)
    r.compared = not r.uncompared
    r.doubt = r.uncompared ~= '1' and r.uncompared
    if not same_life then end_writer(key, r, region) end
    return r
  end

  local exists = redis.call('EXISTS', key) == 1
  local placeholder = exists and type(redis.pcall('HGET', key, 'f')) == 'string'
  if exists and not placeholder then discard(key) end
  return {
    spent = 0, returned = 0, others = 0, former = 0, credit = 0, agreed = 0,
    life = life, placeholder = placeholder, compared = placeholder and same_life,
  }
end

-- Stores what read_record did not find, and returns the writer. account has the region, customer,
-- terms and ttl, which is in ms, or empty for a record that never expires.
-- No script deletes a key that it goes on to write: while its slot migrates, Redis would refuse that write.
local function create_record(key, r, compared, account)
  local writer = account.region .. '@' .. integer(now)
  redis.call('HSET', key, 'w', writer, 'h', r.life, 's', '0', 'r', '0', 'o', '0', 'k', '0', 'a', '0',
    'c', account.customer, 't', account.terms)
  if r.placeholder then redis.call('HDEL', key, 'f') end
  if not compared then redis.call('HSET', key, 'n', '1') end

  if account.ttl ~= '' then
    redis.call('PEXPIRE', key, account.ttl)
  elseif r.placeholder then
    redis.call('PERSIST', key)
  end
  return writer
end

-- A new billing day or time zone can move the period's end, and an unused record can get usage.
local function extend_record(key, ttl)
  if ttl == '' then
    redis.call('PERSIST', key)
  elseif redis.call('PTTL', key) < ttl + 0 then
    redis.call('PEXPIRE', key, ttl)
  end
end

-- Reports whether an included amount, which is empty when it is not known, replaces the stored one.
local function includes_more(amount, stored)
  if amount == '' or amount == stored or stored == 'unlimited' then return false end
  return amount == 'unlimited' or amount + 0 >= (finite(stored) or 0)
end

-- Returns the limit of plans, which are "zone policy limit ...".
local function limit_of(plans)
  local limit = (plans or ''):match('^%S* %S+ (%S+)')
  return limit == 'unlimited' and math.huge or finite(limit) or 0
end

-- Reports whether new plans lower the limit of a record that only other regions have charged.
-- Those may hold more usage, up to 1 % of what the former limit left.
-- A limit that the usage has passed, such as a soft one, bounded nothing.
local function outdates(plans, r)
  if not r.plans or r.spent + r.former > 0 or r.others == 0 then return false end

  local former = limit_of(r.plans)
  if r.others > former + r.credit + r.returned then former = math.huge end
  return limit_of(plans) < former
end

-- What checks and edits of a usage record share. Follows common.lua.
--
-- A usage record is a hash, see quota.Record. Field names are short because there is one per customer.
--
-- Writers
--   w      this region's writer
--   h      the life of the server in which w began
--   s, r   what w has spent and returned
--   @NAME  "spent returned" of another writer
--   ~NAME  "unwaived overflowed recovered" of any writer
--   a      agreed
--   u      voided
-- Grants and resets
--   +ID    "amount time withdrawn" of a grant
--   g, d   granted and withdrawn
--   v, l   waived and lapsed
--   e      the time of the last reset
-- Sums that spare a check the fields above
--   o      the other writers' spent
--   j      the part of o that this region's former writers have spent
--   k      granted + waived + the other writers' returned
--   x      the part of k that no longer counts
-- Terms
--   c      the customer
--   t      the terms of the account, as the latest check saw them if there is one
--   p, m   the plans and the time of the latest check
--   i      included
-- Marks
--   n      present until the record is compared: 1 for a new record, or else the doubt, restarted or lowered
--   y, z   s + r as last synced, and as last reported; -1 after other changes
--   C      when the last claim began; see package spread
--   q      when checks of other regions were last heard of; 0 once they no longer hold an overdraft back
--   b      how much of o - j does not count for q, since it is old or a home has charged it for this region
--
-- A record without usage or grant is not stored. Once compared, it leaves a short-lived placeholder
-- with the fields f and h. Older versions replace that like any unreadable key, so they never add
-- usage to a key that expires early.
--
-- A record whose checks were all denied expires early too, and its t ends with a space.
-- Release 0.7.0 takes that for other terms, and so restores the expiry when it adds usage.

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

-- Returns what a check needs of a record, under a writer of this life. The numbers of one that is not stored are 0.
-- f is what read_fields has returned.
local function read_record(key, f, life, region)
  local same_life = life == '' or life == f[1]
  local spent = finite(f[2])
  local returned = finite(f[3])
  local others = finite(f[4])
  local credit = finite(f[5])
  local agreed = finite(f[6])
  local void = finite(f[7]) or 0
  local uncompared = f[8]

  if spent and returned and others and credit and agreed then
    local r = {
      stored = true,
      life = life,
      spent = spent,
      returned = returned,
      others = others,
      credit = credit - void,
      agreed = agreed,
      void = void,
      compared = not uncompared,
      doubt = uncompared ~= '1' and uncompared,
      writer = f[9],
      former = finite(f[10]) or 0,
      terms = f[11],
      plans = f[12],
      checked = finite(f[13]),
      included = f[14],
      synced = f[15],
      reported = f[16],
    }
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

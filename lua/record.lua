-- A usage record is a hash, see quota.Record. Follows life.lua. Field names are short because there is one per customer:
--   w  this region's writer    s, r  its spent and returned    @NAME  "spent returned" of another writer
--   ~NAME  "unwaived overflowed recovered" of any writer    +ID  "amount time withdrawn" of a grant
--   g  granted    d  withdrawn    v  waived    l  lapsed    u  voided    e  time of the last reset    a  agreed
--   p, m  plans and time of the latest check    i  included    h  the life of the server in which w began
--   n  present until the record is compared: 1 for a new record, or else the doubt, restarted or lowered
--   j  the part of o that this region's writers have spent    q  when checks of other regions were last heard of
--   b  how much of o - j does not count for q, since it is old or a home has charged it for this region
--   o  the other writers' spent    k  granted + waived + the other writers' returned    x  the part of k that no longer counts
--   y, z  s + r as last synced, and as last reported; -1 after other changes    c  the customer
--   t  the terms of the account, as the latest check saw them if there is one
-- A record whose checks were all denied expires early, and its t ends with a space. Release 0.7.0 takes that for
-- other terms, and so restores the expiry when it adds usage.
-- A record without usage or grant is not stored. Once compared, it leaves a short-lived hash with the fields f and h,
-- which older versions replace like any unreadable key, so that they never add usage to a key that expires early.

-- How long after q a region may overdraw, in µs.
local overdraft_pause = 60e6

-- Keeps the counts of a stored record under its writer's name, and starts a new writer. Other copies may know higher
-- counts of the old one, below which new usage would vanish.
local function end_writer(key, r, region)
  if r.spent + r.returned > 0 then redis.call('HSET', key, '@' .. (r.writer or region), ('%d %d'):format(r.spent, r.returned)) end
  local writer = region .. '@' .. integer(now)
  r.writer, r.ended = writer ~= r.writer and writer or region .. '@' .. integer(now + 1), true
  r.others, r.former, r.credit = r.others + r.spent, r.former + r.spent, r.credit + r.returned
  r.spent, r.returned, r.synced, r.reported = 0, 0, '-1', '-1'
  r.compared, r.doubt = false, r.doubt or 'restarted'
  redis.call('HSET', key, 'w', r.writer, 'h', r.life, 's', '0', 'r', '0', 'o', integer(r.others), 'j', integer(r.former),
    'k', integer(r.credit + r.void), 'y', '-1', 'z', '-1', 'n', r.doubt)
end

-- Returns the numbers that a check needs, under a writer of this life. Those of a record that is not stored are 0.
local function read_record(key, region)
  local f, life = redis.pcall('HMGET', key, 's', 'r', 'o', 'k', 'a', 'x', 'n', 'p', 'm', 'f', 'i', 't', 'y', 'z', 'w', 'h', 'j'), shard_life()
  local r = {spent = finite(f[1]), returned = finite(f[2]), others = finite(f[3]), credit = finite(f[4]), agreed = finite(f[5]), life = life}
  if r.spent and r.returned and r.others and r.credit and r.agreed then
    r.void, r.synced, r.reported, r.writer, r.former = finite(f[6]) or 0, f[13], f[14], f[15], finite(f[17]) or 0
    r.stored, r.credit, r.compared, r.doubt = true, r.credit - r.void, not f[7], f[7] ~= '1' and f[7]
    r.plans, r.checked, r.included, r.terms = f[8], finite(f[9]), f[11], f[12]
    if life ~= '' and life ~= f[16] then end_writer(key, r, region) end
    return r
  end
  if not f[10] and redis.call('EXISTS', key) == 1 then discard(key) end
  return {spent = 0, returned = 0, others = 0, former = 0, credit = 0, agreed = 0, life = life,
    placeholder = f[10], compared = f[10] and (life == '' or life == f[16])}
end

-- Stores what read_record did not find. ttl is in ms, or empty for a record that never expires. No script deletes
-- a key that it goes on to write: while its slot migrates, Redis would refuse that write.
-- Returns the writer.
local function create_record(key, r, compared, region, customer, terms, ttl)
  local writer = region .. '@' .. integer(now)
  redis.call('HSET', key, 'w', writer, 'h', r.life, 's', '0', 'r', '0', 'o', '0', 'k', '0', 'a', '0', 'c', customer, 't', terms)
  if r.placeholder then redis.call('HDEL', key, 'f') end
  if not compared then redis.call('HSET', key, 'n', '1') end
  if ttl ~= '' then redis.call('PEXPIRE', key, ttl) elseif r.placeholder then redis.call('PERSIST', key) end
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

local function expires_early(terms) return terms and terms:sub(-1) == ' ' end

-- Reports whether an included amount, which is empty when it is not known, replaces the stored one.
local function includes_more(amount, stored)
  return amount ~= '' and amount ~= stored and stored ~= 'unlimited' and (amount == 'unlimited' or amount + 0 >= (finite(stored) or 0))
end

-- Returns the limit of plans, which are "zone policy limit ...".
local function limit_of(plans)
  local limit = (plans or ''):match('^%S* %S+ (%S+)')
  return limit == 'unlimited' and math.huge or finite(limit) or 0
end

-- Reports whether new plans lower the limit of a record that only other regions have charged. Those may hold more usage,
-- up to 1 % of what the former limit left. A limit that the usage has passed, such as a soft one, bounded nothing.
local function outdates(plans, r)
  if not r.plans or r.spent + r.former > 0 or r.others == 0 then return false end
  local former = limit_of(r.plans)
  return limit_of(plans) < (r.others > former + r.credit + r.returned and math.huge or former)
end

-- Reports whether a cost that fits the known total passes without the other regions.
local function passes_alone(key, r, mode, regions, limit, cost)
  local unagreed, open = r.spent + r.others - r.agreed, limit + r.credit + r.returned - r.agreed
  if (unagreed + cost) * regions <= open then
    return mode ~= 'cautious' or r.compared or r.spent == 0 or (r.spent + cost) * 100 <= limit
  end
  return mode == 'overdraft' and not r.doubt and unagreed * regions <= open
    and now - (finite(redis.call('HGET', key, 'q')) or 0) >= overdraft_pause
end

-- A script that calls this starts with routine.lua.
function check.quota(key, limit, cost, at)
  local r, mode, plans, checked = read_record(key, ARGV[at + 2]), ARGV[at + 1], ARGV[at + 6], ARGV[at + 7]
  local latest = mode ~= 'probe' and plans ~= '' and checked + 0 >= (r.checked or 0)
  local new_terms = latest and r.stored and plans ~= r.plans
  if new_terms and mode == 'cautious' and outdates(plans, r) then
    r.compared, r.doubt = false, 'lowered'
    redis.call('HSET', key, 'n', r.doubt)
  end
  local spent, room, uncompared = r.spent + r.others, limit + r.credit + r.returned, mode == 'cautious' and not r.compared
  local has_room = spent + cost <= room
  local fits = mode ~= 'probe' and not (uncompared and r.doubt) and (cost == 0 or mode == 'force' or (has_room and passes_alone(key, r, mode, ARGV[at], limit, cost)))
  return 10, fits and 0 or -1, function(take)
    if r.stored and r.terms ~= ARGV[at + 4] and (latest or expires_early(r.terms)) and ((take and cost > 0) or new_terms) then
      redis.call('HSET', key, 't', ARGV[at + 4])
      extend_record(key, ARGV[at + 5])
    end
    local flags = (uncompared and 2 or 0) + (new_terms and 4 or 0) + (uncompared and has_room and r.doubt == 'lowered' and 32 or 0)
    local more = includes_more(ARGV[at + 8], r.included)
    flags = flags + routine_flags(r.compared, r.agreed, r.others - r.former, r.void, plans == r.plans and not more, r.spent + r.returned, r.synced, r.reported)
    if take and cost > 0 then
      if not r.stored then r.writer = create_record(key, r, r.compared, unpack(ARGV, at + 2, at + 5)) end
      spent, r.spent = spent + cost, r.spent + cost
      if more and ARGV[at + 9] == '1' then redis.call('HSET', key, 'i', ARGV[at + 8]) end
      if latest and plans ~= r.plans then redis.call('HSET', key, 'p', plans) end
      if latest then
        redis.call('HSET', key, 's', integer(r.spent), 'm', checked)
      else
        redis.call('HSET', key, 's', integer(r.spent))
      end
    elseif new_terms then -- other denials write nothing; the sync that follows brings their time
      redis.call('HSET', key, 'p', plans, 'm', checked, 'y', '-1', 'z', '-1')
    end
    local created = not r.stored and (take and cost > 0 or not r.compared)
    local given
    if not fits then
      local f = redis.pcall('HMGET', key, 'g', 'v')
      given = (finite(f[1]) or 0) + (finite(f[2]) or 0)
    end
    return room - spent, r.spent, r.returned, spent - r.agreed, flags + (created and 1 or 0), r.writer or '', given
  end
end

-- The marker of a request that charges a quota is a string, which holds the request's receipt.
function check.note(key, _, cost, at)
  local note = redis.pcall('GET', key)
  if type(note) ~= 'string' then note = nil end
  return 2, note and cost > 0 and -1 or 0, function(take)
    if take and cost > 0 then redis.call('SET', key, ARGV[at + 1], 'PX', ARGV[at]) end
    return (note or take and cost > 0) and 0 or 1, note or '', 0, 0, 0
  end
end

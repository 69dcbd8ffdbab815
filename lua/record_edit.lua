-- Edits the usage record KEYS[1] in memory; save() writes it. Follows life.lua, record_read.lua and record.lua.
local EMPTY_LIFETIME = '600000' -- quota.EmptyRecordLifetime in ms
local MAX_GRANTS = 32 -- quota.MaxRecordGrants

local key = KEYS[1]
local account = {
  region = ARGV[1],
  customer = ARGV[2],
  terms = ARGV[3],
  ttl = ARGV[4], -- in ms, or empty for a record that never expires
}

local found = read_record(key, read_fields(key), shard_life(), account.region)
local fields = {}
local changed = {}

local function load_fields()
  local stored = redis.call('HGETALL', key)
  for i = 1, #stored, 2 do fields[stored[i]] = stored[i + 1] end
end

if found.stored then
  load_fields()
else
  fields.w = account.region .. '@' .. integer(now)
  fields.t = account.terms
end

local function set(name, value)
  if fields[name] ~= value then
    fields[name] = value
    changed[name] = true
  end
end

local function get(name) return finite(fields[name]) or 0 end

local function raise(name, n)
  if n + 0 > get(name) then set(name, integer(n + 0)) end
end

-- Has a scan find a change that the writer's counts do not show.
local function unmark()
  set('y', '-1')
  set('z', '-1')
end

-- Reports whether the field @NAME is that of a writer of this region.
local function is_former(name) return name:match('^@(.*)@') == account.region end

-- Returns the two or three numbers of a field.
local function numbers(name)
  local a, b, c = (fields[name] or ''):match('^(%d+) (%d+) ?(%d*)$')
  return finite(a) or 0, finite(b) or 0, finite(c) or 0
end

local function raise_three(name, a, b, c)
  local x, y, z = numbers(name)
  if a > x or b > y or c > z then
    set(name, ('%d %d %d'):format(math.max(a, x), math.max(b, y), math.max(c, z)))
  end
end

-- Merges the terms of a check and an included amount. Either is empty when it is not known.
local function merge_terms(plans, checked, included)
  if plans ~= '' and checked + 0 > get('m') then
    set('p', plans)
    set('m', checked)
    set('t', account.terms)
  end
  if includes_more(included, fields.i) then set('i', included) end
end

-- Sums the writers. Returns that overlapped in time can exceed the usage, or leave more waived than used.
-- The excess is written off first, so that it cannot pay for later checks.
local function totals()
  local t = {others_spent = 0, former = 0, others_returned = 0, unwaived = 0, overflowed = 0, grants = {}}
  for name in pairs(fields) do
    local kind = name:sub(1, 1)
    if kind == '@' then
      local spent, returned = numbers(name)
      t.others_spent = t.others_spent + spent
      t.others_returned = t.others_returned + returned
      t.active = true
      if is_former(name) then t.former = t.former + spent end
    elseif kind == '~' then
      local unwaived, overflowed, recovered = numbers(name)
      t.unwaived = t.unwaived + unwaived
      t.overflowed = t.overflowed + overflowed - recovered
      t.active = true
    elseif kind == '+' then
      t.grants[#t.grants + 1] = name
    end
  end

  local net = get('s') - get('r') + t.others_spent - t.others_returned
  raise('u', -net)
  t.used = net + get('u')

  raise('l', get('v') - t.unwaived - t.used)
  t.waived = math.max(0, get('v') - t.unwaived - get('l'))
  t.granted = math.max(0, get('g') - get('d'))
  return t
end

-- Keeps the newest grants.
local function trim_grants(names)
  if #names <= MAX_GRANTS then return end

  table.sort(names, function(a, b)
    local _, x = numbers(a)
    local _, y = numbers(b)
    return x < y or (x == y and a < b)
  end)
  for i = 1, #names - MAX_GRANTS do
    fields[names[i]] = nil
    changed[names[i]] = nil
    redis.call('HDEL', key, names[i])
  end
end

-- Leaves only a placeholder of a record without usage or grant. Older versions stored such records.
local function save_empty(compared)
  if found.stored or (compared and not found.compared) then
    redis.call('HSET', key, 'f', '1', 'h', found.life)
    fields.h = nil
    for name in pairs(found.stored and fields or {}) do redis.call('HDEL', key, name) end
    redis.call('PEXPIRE', key, EMPTY_LIFETIME)
  end
  fields = {f = compared and '1' or nil}
end

-- Sets the time for which Redis keeps the record.
local function save_expiry(early)
  local terms = (fields.t or account.terms):gsub(' $', '')
  if early and (account.ttl == '' or account.ttl - EMPTY_LIFETIME > 0) then
    set('t', terms .. ' ')
    redis.call('PEXPIRE', key, EMPTY_LIFETIME)
  else
    set('t', terms)
    extend_record(key, account.ttl)
  end
end

-- Writes the changes, and leaves in fields what Redis holds. The options are compared and expire_unused.
local function save(options)
  local t = totals()
  local compared = options.compared and not found.ended -- the caller has compared what the server may since have lost
  if changed.p and not compared and outdates(fields.p, found) then
    set('n', 'lowered')
    unmark()
  else
    compared = compared or found.compared
  end
  if not t.active and get('s') + get('r') + get('g') == 0 then return save_empty(compared) end

  if not found.stored then
    create_record(key, found, compared, account)
  elseif compared and not found.compared then
    redis.call('HDEL', key, 'n')
  end
  fields.n = not compared and (fields.n or '1') or nil
  trim_grants(t.grants)

  local given = get('g') + get('v')
  local void = given - t.granted - t.waived + get('u')
  set('o', integer(t.others_spent))
  raise('j', t.former)
  set('k', integer(given + t.others_returned))
  if void ~= get('x') then set('x', integer(void)) end

  local early = options.expire_unused and t.used == 0 and t.overflowed == 0 and given == 0 and not fields.i
  if not fields.p then set('t', account.terms) end
  if early or changed.t or fields.t ~= account.terms then save_expiry(early) end

  local changes = {}
  for name in pairs(changed) do
    changes[#changes + 1] = name
    changes[#changes + 1] = fields[name]
  end
  for i = 1, #changes, 2000 do -- unpack fails at 8,000 values
    redis.call('HSET', key, unpack(changes, i, math.min(i + 1999, #changes)))
  end
end

-- Appends the record's fields and values to a reply.
local function with_fields(reply)
  for name, value in pairs(fields) do
    reply[#reply + 1] = name
    reply[#reply + 1] = value
  end
  return reply
end

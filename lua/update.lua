-- Applies a quota.Update to a usage record. Follows common.lua and record.lua.
--
-- KEYS  the record
-- ARGV  region, customer, terms, ttl in ms, granted, waived, agreed, units to return,
--       synced writer and changes, reported writer and changes,
--       and then name, spent and returned of each writer
-- Returns the fields and values of the record, and the pair "returned", units returned;
-- nothing when there is no record and nothing to merge
local key, FIRST_WRITER = KEYS[1], 13
if not read_record(key) then
  if #ARGV < FIRST_WRITER and ARGV[5] == '0' then return {} end
  create_record(key, unpack(ARGV, 1, 4))
end

local fields, changes, stored = {}, {}, redis.call('HGETALL', key)
for i = 1, #stored, 2 do fields[stored[i]] = stored[i + 1] end

local function set(name, value)
  if fields[name] ~= value then
    fields[name] = value
    changes[#changes + 1] = name
    changes[#changes + 1] = value
  end
end
local function get(name) return finite(fields[name]) or 0 end
local function raise(name, n)
  if n + 0 > get(name) then set(name, integer(n + 0)) end
end
local function counts(value)
  local spent, returned = (value or ''):match('^(%d+) (%d+)$')
  return finite(spent) or 0, finite(returned) or 0
end

for i = FIRST_WRITER, #ARGV, 3 do
  if ARGV[i] == fields.w then -- ahead of this copy only after a stale replica was promoted
    raise('s', ARGV[i + 1])
    raise('r', ARGV[i + 2])
  else
    local spent, returned = counts(fields['@' .. ARGV[i]])
    set('@' .. ARGV[i], ('%d %d'):format(math.max(spent, ARGV[i + 1] + 0), math.max(returned, ARGV[i + 2] + 0)))
  end
end
raise('g', ARGV[5])
raise('v', ARGV[6])
raise('a', ARGV[7])
if ARGV[9] == fields.w then raise('y', ARGV[10]) end
if ARGV[11] == fields.w then raise('z', ARGV[12]) end

local others_spent, others_returned = 0, 0
for name, value in pairs(fields) do
  if name:sub(1, 1) == '@' then
    local spent, returned = counts(value)
    others_spent, others_returned = others_spent + spent, others_returned + returned
  end
end
set('o', integer(others_spent))
set('k', integer(get('g') + get('v') + others_returned))

local returned = math.max(0, math.min(ARGV[8] + 0, get('s') - get('r') + others_spent - others_returned))
raise('r', get('r') + returned)

if fields.t ~= ARGV[3] then -- a new billing day or time zone can move the period's end
  set('t', ARGV[3])
  if ARGV[4] ~= '' and redis.call('PTTL', key) < ARGV[4] + 0 then redis.call('PEXPIRE', key, ARGV[4]) end
end
if #changes > 0 then redis.call('HSET', key, unpack(changes)) end

local reply = {'returned', integer(returned)}
for name, value in pairs(fields) do
  reply[#reply + 1] = name
  reply[#reply + 1] = value
end
return reply

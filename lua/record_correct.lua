-- Applies a quota.Correction to a usage record, by the rule of report.Effect.
-- Follows record_edit.lua and record_claim.lua.
--
-- KEYS  the record, and then the markers
-- ARGV  the account of record_edit.lua, and then the following
-- Returns the units applied, those that overflow, the marker's member if this is a repeat, and the
-- record's fields and values, with the pair "claim", a mark.Claim.
-- An uncut return beyond the usage changes nothing, and returns "exceeds".
local limit = ARGV[5] + 0
local units = ARGV[6] + 0
local split = ARGV[7] -- quota.Overflow
local checked_at = tonumber(ARGV[8]) -- nil if it is not known
local marker_ttl = ARGV[9] -- in ms
local plans = ARGV[10] -- these three are for a record without terms
local plans_time = ARGV[11]
local included = ARGV[12]
local uncut = ARGV[13] == '1'
local recover = ARGV[14] + 0
local may_claim = ARGV[15] == '1'

local OVERFLOW_NONE = '0'
local OVERFLOW_AS_NEEDED = '1'
local OVERFLOW_ALL = '2'

for i = 2, #KEYS do
  local member = redis.pcall('ZRANGEBYSCORE', KEYS[i], '(' .. integer(now), '+inf', 'LIMIT', 0, 1)
  if member.err then
    discard(KEYS[i])
  elseif member[1] then
    return with_fields({0, 0, member[1]})
  end
end
if units == 0 then return with_fields({0, 0, ''}) end

local t = totals()
if units > 0 and not fields.p and not t.active and get('s') + get('r') == 0 then
  merge_terms(plans, plans_time, included)
end

local own = '~' .. fields.w
local unwaived, overflowed, recovered = numbers(own)
local applied = 0
local overflow = 0
if units < 0 then
  if recover == 0 and split ~= OVERFLOW_NONE then recover = math.max(0, math.min(-units, t.overflowed)) end
  recovered = recovered + recover
  overflow = split == OVERFLOW_ALL and units or 0 - recover
  if uncut and overflow - units > t.used then return 'exceeds' end

  local returned = math.min(overflow - units, t.used)
  if checked_at and checked_at < get('e') then unwaived = unwaived + math.min(returned, t.waived) end
  raise('r', get('r') + returned)
  applied = 0 - returned
elseif split == OVERFLOW_ALL or (split == OVERFLOW_AS_NEEDED and units > limit + t.granted + t.waived - t.used) then
  overflow = units
  overflowed = overflowed + units
else
  raise('s', get('s') + units)
  applied = units
end

if applied == 0 and overflow ~= 0 then unmark() end
raise_three(own, unwaived, overflowed, recovered)
save({})

if KEYS[2] then
  redis.call('ZADD', KEYS[2], integer(now + marker_ttl * 1e3), 'overflow ' .. integer(overflow))
  redis.call('PEXPIRE', KEYS[2], marker_ttl)
end
local reply = {applied, overflow, ''}
if may_claim and applied ~= 0 and overflow == 0 and found.stored and found.compared then
  table.insert(reply, 'claim')
  table.insert(reply, integer(claim(key, true)))
end
return with_fields(reply)

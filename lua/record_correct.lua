-- Applies a quota.Correction to a usage record. Follows record_edit.lua.
--
-- KEYS  the record, and then the markers
-- ARGV  region, customer, terms, ttl in ms, limit, units, quota.Overflow, time of the check or empty,
--       lifetime of a marker in ms, the plans, time and included amount for a record without terms,
--       and uncut (0 or 1) and recover of mark.Wanted
-- Returns the units applied, those that overflow, and the marker's member if this is a repeat; then the record's fields and values.
-- An uncut return beyond the usage changes nothing, and returns "exceeds".
local function reply(applied, overflow, member)
  local all = {applied, overflow, member or ''}
  for name, value in pairs(fields) do
    all[#all + 1] = name
    all[#all + 1] = value
  end
  return all
end

for i = 2, #KEYS do
  local member = redis.pcall('ZRANGEBYSCORE', KEYS[i], '(' .. integer(now), '+inf', 'LIMIT', 0, 1)
  if member.err then discard(KEYS[i]) elseif member[1] then return reply(0, 0, member[1]) end
end
local units, as_needed, all = ARGV[6] + 0, ARGV[7] == '1', ARGV[7] == '2'
if units == 0 then return reply(0, 0) end

local t, own = totals(), '~' .. fields.w
local unwaived, overflowed, recovered = numbers(own)
local applied, overflow = 0, 0
if units > 0 and not fields.p and not t.active and get('s') + get('r') == 0 then merge_terms(ARGV[10], ARGV[11], ARGV[12]) end
if units < 0 then
  local outstanding = (all or as_needed) and math.max(0, math.min(-units, t.overflowed)) or 0
  if ARGV[14] ~= '0' then outstanding = ARGV[14] + 0 end
  overflow, recovered = all and units or 0 - outstanding, recovered + outstanding
  if ARGV[13] == '1' and overflow - units > t.used then return 'exceeds' end
  local returned = math.min(overflow - units, t.used)
  if ARGV[8] ~= '' and ARGV[8] + 0 < get('e') then unwaived = unwaived + math.min(returned, t.waived) end
  raise('r', get('r') + returned)
  applied = 0 - returned
elseif all or as_needed and units > ARGV[5] + t.granted + t.waived - t.used then
  overflow, overflowed = units, overflowed + units
else
  raise('s', get('s') + units)
  applied = units
end
if applied == 0 and overflow ~= 0 then unmark() end
raise_three(own, unwaived, overflowed, recovered)
save(false)

if KEYS[2] then
  redis.call('ZADD', KEYS[2], integer(now + ARGV[9] * 1e3), 'overflow ' .. integer(overflow))
  redis.call('PEXPIRE', KEYS[2], ARGV[9])
end
return reply(applied, overflow)

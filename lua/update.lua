-- Applies a quota.Update to a usage record. Follows record_edit.lua.
--
-- KEYS  the record
-- ARGV  see update_arguments.lua
-- Returns the fields and values of the record, and the pair "returned", units returned

-- Another copy is ahead of this region's writer only if the server has gone back in time,
-- in a life that scripts cannot read.
for i = FIRST_PAIR, #ARGV, 2 do
  if found.stored and ARGV[i] == '@' .. fields.w then
    local spent, returned = ARGV[i + 1]:match('^(%d+) (%d+)$')
    if spent + 0 > found.spent or returned + 0 > found.returned then
      end_writer(key, found, account.region)
      load_fields()
    end
  end
end

local risen = 0 -- the other regions' spent
local asked = 0
local served = false
local expire_unused = false
for i = FIRST_PAIR, #ARGV, 2 do
  local name = ARGV[i]
  local value = ARGV[i + 1]
  local a, b, c = value:match('^(%d+) (%d+) ?(%d*)$')

  if name == 'asked' then
    asked = value + 0
  elseif name == 'served' then
    served = true
  elseif name == 'expire' then
    expire_unused = true
  elseif name == 'unclaim' then
    if fields.C then set('C', '0') end
  elseif name == 'unmark' then
    unmark()
  elseif not a then
    raise(name, value)
  elseif c ~= '' then
    raise_three(name, a + 0, b + 0, c + 0)
  elseif name == '@' .. fields.w then
    raise('s', a)
    raise('r', b)
  else
    local spent, returned = numbers(name)
    if not is_former(name) then
      risen = risen + math.max(0, a - spent)
    elseif a + 0 > spent or b + 0 > returned then
      unmark()
    end
    set(name, ('%d %d'):format(math.max(spent, a + 0), math.max(returned, b + 0)))
  end
end

-- A home's charge and the note that this region asked for it arrive in either order.
if risen + asked > 0 then
  local known = found.others - found.former
  if now - get('q') >= OVERDRAFT_PAUSE then raise('b', known) end
  raise('b', get('b') + asked)
  if known + risen > get('b') then
    if risen > 0 then set('q', integer(now)) end
  elseif fields.q then
    set('q', '0')
  end
end
if served then set('q', integer(now)) end

merge_terms(sent_plans, sent_checked, sent_included)
if synced_writer == fields.w then raise('y', synced_changes) end
if reported_writer == fields.w then raise('z', reported_changes) end

local returned = to_return + 0
if returned > 0 then
  returned = math.min(returned, totals().used)
  raise('r', get('r') + returned)
end

save({compared = sent_compared, expire_unused = expire_unused})
return with_fields({'returned', integer(math.max(0, returned))})

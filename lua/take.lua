-- Takes from every limit of a group, or from none. docs/design/scripts.md explains the layout.
--
-- KEYS  one per limit, all different and in one hash slot; take_one.lua is for a single one
-- ARGV  for each key its kind, capacity and cost, and then by kind:
--   bucket   refill per us, ttl
--   tracked  refill per us, share, regions, the share to store in billionths or empty, ttl
--   follow   a bucket that can have a home: the arguments of new_copy in home_value.lua, ttl
--   set      window in us, member, lockFor in us
--   quota    regions, mode (probe, force, cautious, overdraft or empty), terms, plans, time of the check,
--            included, claim (0 or 1), and the ACCOUNT_WORDS of routine.lua
--   note     ttl, text
--   A ttl is in ms. That of a bucket is its time to refill completely.
--
-- Returns a list with a reply for each key. In full, a reply is a list
-- of what is left, the us until the cost fits (0: now, -1: not by waiting), and by kind:
--   bucket, tracked  total, unreported, report, 0
--   follow           total, unreported, report, the words "role due home" (see check.follow)
--   set              0, 0, 0, 0
--   quota            own spent, own returned, unagreed, the flags of routine.lua, the record's writer
--                    or an empty text, and granted + waived if the cost did not fit
--   note             the text that was there, 0, 0, 0
-- Numbers of tokens and members of buckets and sets are encoded by fraction() in common.lua.
-- A list is costly, so the steps have shorter replies for a cost that fits. If all replies are texts,
-- the script returns them as one, separated by zero bytes.
local replies = {0, 0} -- allocated at once for a plan's two limits
local take

-- Returns the reply for KEYS[i], and whether all limits fit. It reads its limit, calls take for the
-- later ones, and only then writes, so its locals are all the state that it needs.
-- fits says whether the earlier limits fit. now and life are nil until a step has read them.
local function decide(i, at, fits, now, life)
  local key = KEYS[i]
  local args = ARGV -- a local is faster to read
  local kind = args[at]
  local capacity = args[at + 1] + 0
  local cost = args[at + 2] == '1' and 1 or args[at + 2] + 0 -- parsing is slow
  local own = at + 3 -- the first of the kind's own arguments

  -- take_script.go puts the files of each kind in place of its comment. They end with a return.
  if kind == 'bucket' then
    local next_at = own + 2
    -- <bucket>
  elseif kind == 'quota' then
    local next_at = own + 8
    -- <quota>
  elseif kind == 'follow' then
    local next_at = own + 10
    -- <follow>
  elseif kind == 'tracked' then
    local next_at = own + 5
    -- <tracked>
  elseif kind == 'note' then
    local next_at = own + 2
    -- <note>
  elseif kind == 'set' then
    local next_at = own + 3
    -- <set>
  end
end

-- Decides the limits from KEYS[i] on, and reports whether all limits fit.
function take(i, at, fits, now, life)
  if not KEYS[i] then return fits end

  local reply, all_fit = decide(i, at, fits, now, life)
  replies[i] = reply
  return all_fit
end

take(1, 1, true)

local joined
for i = 1, #replies do
  local reply = replies[i]
  if type(reply) ~= 'string' then return replies end
  joined = joined and joined .. '\0' .. reply or reply
end
return joined

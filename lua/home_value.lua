-- The stored form of a bucket that can have a home. Follows bucket.lua.
--
-- The value is that of bucket.lua, with "- -" for the estimate unless it is a part, then a role and the role's fields. Scripts that know
-- no homes ignore these: to them a home is a part, and an away copy is an empty part, because its time lies in the future.
-- Times are in us, and 0 is never.
--
--   p  a part
--        checked      when the region last had a check of its own
--        busy         1 if that check found the part less than full
--        paused       until when the region makes no claim
--        claim_until  until when its claim stands
--        id, won      its last claim, and the last one that won
--        level        how full the bucket was when its home ended, at the time level_at
--        agreed, at   the claim and the region of the last stay, which has ended
--   h  the home
--        spent        tokens since the last claim won
--        strays       checks of other regions, in hundredths, less one hundredth for each of its own
--        voters       the regions that agreed and still answer
--        ends, life   when the home ends without a renewal, and how long the last claim asked for
--   a  away
--        at           the home, or the region that has claimed to be
--        first        the claim that began this stay, and agreed the latest
--        ends         when the stay ends by itself
--        frozen       the tokens that the part had at the time frozen_at
--        estimate     the total of bucket.lua at the time estimate_at, or at frozen_at in a value of 0.4.0
--        credit_at    read only by 0.4.0
--        spare        a debt if negative, or else the tokens of a stranded copy. It has had its refill until spare_at
local FIELDS = {
  p = {'checked', 'busy', 'paused', 'claim_until', 'id', 'won', 'level', 'level_at', 'agreed', 'at'},
  h = {'spent', 'strays', 'voters', 'ends', 'life', 'claim_until', 'id', 'won'},
  a = {'first', 'ends', 'frozen', 'estimate', 'frozen_at', 'credit_at', 'spare', 'spare_at', 'id', 'won', 'level', 'level_at', 'agreed', 'at', 'estimate_at'},
}
-- A part that has made no claim and agreed to none stores only the first of its fields.
local PLAIN_PART_FIELDS = 4
local MINUTE = 60e6

-- Gives a copy a role and that role's numbers, and fills it.
local function set_role(b, role)
  b.role, b.stranded, b.tracked = role, false, role == 'p'
  if role == 'h' then
    b.capacity, b.refill = b.whole, b.rate
  else
    b.capacity, b.refill = b.part_capacity, b.part_refill
  end
  b.share = b.refill / b.rate
  b.left, b.total, b.unreported = b.capacity, b.whole, 0
end

-- Makes a copy a part of the given level, which makes no claim for a while.
local function start_part(b, level, pause)
  set_role(b, 'p')
  level = math.min(1, level)
  b.left, b.total = level * b.capacity, level * b.whole
  b.checked, b.busy, b.claim_until, b.paused, b.changed = 0, 0, 0, now + pause, true
end

-- Whether a copy tells other regions what it spends.
local function reports(b) return b.role == 'p' and b.regions > 0 end

-- start_part for a copy that is away. The level knows nothing of its debt.
local function end_stay(b, level, pause)
  local debt = math.max(0, -b.left)
  start_part(b, level, pause)
  b.left, b.total, b.unreported = b.left - debt, b.total - debt, reports(b) and debt or 0
end

-- Returns the numbers to store. Every read cuts the tokens to the capacity, so a draining region can keep its
-- estimate as tokens that count only when it resumes. The other parts shrink then, and lose what they held for it.
local function stored_numbers(b)
  local drained = b.claims == 'none' and b.capacity == 0 and b.left >= -1e-6
  if not drained then return b end
  return {left = math.max(0, b.total), total = b.total, unreported = b.unreported, whole = b.whole, tracked = b.tracked}
end

local function write_follow(b)
  local words, ends = {'0 ' .. integer(b.ends) .. ' - -', b.role}, b.ends
  if b.role == 'a' then
    if b.stranded then b.spare_at = now end
    if b.stranded or b.left < 0 or b.spare < 0 then b.spare = b.left end
    if b.left < 0 then ends = math.max(ends, now + (b.whole - b.left) / b.rate) end
    b.estimate, b.estimate_at = b.total, now
  else
    words[1] = format_bucket(stored_numbers(b)) .. (b.tracked and '' or ' - -')
    if b.role == 'h' then
      ends = math.max(ends, now + (b.whole - b.left) / b.rate)
    else
      -- A part lives until it is full in any case, and until the other regions are, so that they can ask for its level.
      local lowest = math.min(0, b.left / (b.capacity > 0 and b.capacity or b.whole), b.total / b.whole)
      ends = math.max(now + (1 - lowest) * b.whole / b.rate, b.level_at + (1 - b.level) * b.whole / b.rate, b.paused, b.claim_until)
      -- A pause shows that several regions use the bucket, so the part keeps its last check, with which it refuses claims.
      if b.paused > 0 then ends = math.max(ends, b.checked + MINUTE) end
    end
  end
  local fields = FIELDS[b.role]
  for i = 1, b.role == 'p' and b.id == 0 and b.agreed == 0 and PLAIN_PART_FIELDS or #fields do
    local v = b[fields[i]]
    words[i + 2] = fields[i] == 'at' and v or (v % 1 == 0 and v < 1e18 and v > -1e18 and '%d' or '%.17g'):format(v)
  end
  redis.call('PSETEX', b.key, integer(math.min(1e12, math.floor(math.max(0, ends - now) / 1e3) + 1)), table.concat(words, ' '))
end

-- Reads a stored value into b, and returns its tokens, time, total and unreported, or nothing if it is unreadable.
local function parse_follow(b, value)
  if type(value) ~= 'string' then return end
  local words = {}
  for word in value:gmatch('%S+') do words[#words + 1] = word end
  local tokens, time, role = finite(words[1]), finite(words[2]), words[5]
  if not (tokens and time) then return end
  if FIELDS[role or ''] then
    set_role(b, role)
    for i = 1, math.min(#words - 5, #FIELDS[role]) do
      local field, text = FIELDS[role][i], words[i + 5]
      b[field] = field == 'at' and text or finite(text) or 0
    end
  end
  return tokens, time, words[3], words[4]
end

-- Returns the us for which a region has been unusable as a home, or nil.
local function outage_of(b, region)
  local _, last = b.outages:find(' ' .. region .. '=', 1, true)
  return last and b.outages:match('^%d+', last + 1) + 0
end

-- An away copy holds no tokens, unless its home cannot be used. It then refills from the start of that outage,
-- and becomes a part after a minute. A flapping link therefore hands out no capacity.
local function read_away(b)
  b.left, b.total = math.min(0, b.spare), refilled(b.estimate, math.max(b.estimate_at, b.frozen_at), b.rate, b.whole)
  if now >= b.ends then return end_stay(b, 1, 0) end
  local outage = outage_of(b, b.at)
  if not outage then return end
  local began = math.max(now - outage, b.frozen_at)
  if b.spare_at < began then b.spare, b.spare_at = b.left, began end
  b.stranded, b.left = true, refilled(b.spare, b.spare_at, b.refill, b.capacity)
  b.changed = b.spare < 0 -- the next read may find the outage over, and could not tell what it has paid
  if now - began >= MINUTE then
    -- The estimate stands in for the level that the home cannot tell.
    -- Other nodes noticed the outage a moment later, and would refuse a claim until their minute is over.
    local left, total = b.left, b.total
    end_stay(b, (total - math.min(0, left)) / b.whole, math.max(0, began + MINUTE + 2e6 - now))
    b.left, b.total = left > 0 and math.max(left, b.left) or b.left, total
  end
end

-- ARGV from at: refill of the part per us, overdraft (see home.Overdraft), regions (0: it sends no reports), capacity of the whole limit,
-- its refill per us, voters, claims (see home.Claims), outages (see home.Outages)
local FOLLOW_ARGUMENTS = 8
local function read_follow(key, capacity, at)
  local b = {
    key = key, part_capacity = capacity, part_refill = ARGV[at] + 0, overdraft = ARGV[at + 1], regions = ARGV[at + 2] + 0,
    whole = ARGV[at + 3] + 0, rate = ARGV[at + 4] + 0, voters_now = ARGV[at + 5] + 0, claims = ARGV[at + 6], outages = ARGV[at + 7],
    checked = 0, busy = 0, paused = 0, claim_until = 0, id = 0, won = 0, level = 1, level_at = 0, agreed = 0, at = '-',
    spent = 0, strays = 0, voters = 0, ends = 0, life = 0,
    first = 0, frozen = 0, estimate = 0, estimate_at = 0, frozen_at = 0, credit_at = 0, spare = 0, spare_at = 0,
  }
  set_role(b, 'p')
  local value = redis.pcall('GET', key)
  if not value then return b end
  local tokens, time, total, unreported = parse_follow(b, value)
  if not tokens then
    discard(key)
  elseif b.role == 'a' then
    read_away(b)
  else
    refill_bucket(b, tokens, time, total, unreported)
    if now < time then -- the clock stepped back: refill continues from now
      b.checked, b.paused, b.claim_until, b.changed = math.min(b.checked, now), math.min(b.paused, now + MINUTE), 0, true
    end
    if b.claim_until <= now then b.claim_until = 0 end
    if b.role == 'h' and b.ends <= now then start_part(b, b.left / b.whole, 0) end
  end
  return b
end

-- The roles of a region's copy of a bucket, and the rules that both checks and visits apply.
-- docs/design/buckets.md has the diagram, and home_value.lua describes the fields of a copy b.
-- Follows bucket.lua.

-- The letters stand in stored values and in replies.
local PART = 'p'
local HOME = 'h'
local AWAY = 'a'
local STRANDED = 's' -- stored as AWAY: each read decides anew whether the home is unreachable

local MINUTE = 60e6
-- A region makes no claim for this long after a lost claim or an ended home.
local CLAIM_PAUSE = MINUTE
-- A part refuses claims for this long after a check of its own.
local IDLE_AFTER = MINUTE

-- Whether the copy has agreed to another region's claim. The time until it is a part again is a stay.
local function is_frozen(b) return b.role == AWAY or b.role == STRANDED end

-- Whether the copy tells other regions what it spends.
local function sends_reports(b) return b.role == PART and b.regions > 0 end

-- Returns when the refill of the whole limit would bring the copy's tokens to the whole capacity.
local function full_at(b) return now + (b.whole - b.left) / b.rate end

local function may_claim(b)
  return b.role == PART and b.claims == 'any' and b.claim_until == 0 and b.paused_until <= now
end

local function renewal_due(b)
  if b.role ~= HOME or b.claim_until ~= 0 then return false end

  -- The budget bounds what a home admits before it notices that a region has lost its data.
  local budget = math.max(b.whole, b.rate * MINUTE)
  local new_voter = b.voters_now > b.voters
  local half_over = now + b.tenure / 2 >= b.ends_at
  return b.spent >= budget or new_voter or half_over or full_at(b) >= b.ends_at
end

-- Counts spending of this region in the estimate, and returns the amount to report now.
local function count_spending(b, amount)
  if sends_reports(b) then return tally(b, amount, b.regions) end

  -- An estimate without reports misses refunds elsewhere, so spending does not take it below 0.
  b.total = math.min(b.whole, math.max(b.total - amount, math.min(0, b.total)))
  return 0
end

-- Gives a copy a role with that role's capacity and refill, and fills it.
local function set_role(b, role)
  b.role = role
  b.tracked = role == PART
  b.capacity = role == HOME and b.whole or b.part_capacity
  b.refill = role == HOME and b.rate or b.part_refill
  b.share = b.refill / b.rate

  b.left = b.capacity
  b.total = b.whole
  b.unreported = 0
end

-- Any role -> Part, filled to a level. The part makes no claim for pause us.
local function become_part(b, level, pause)
  set_role(b, PART)
  level = math.min(1, level)
  b.left = level * b.capacity
  b.total = level * b.whole

  b.checked_at = 0
  b.busy = 0
  b.claim_until = 0
  b.paused_until = now + pause
  b.changed = true
end

-- Away or Stranded -> Part. The copy keeps its debt, which the home's level does not include.
local function end_stay(b, level, pause)
  local debt = math.max(0, -b.left)
  become_part(b, level, pause)

  b.left = b.left - debt
  b.total = b.total - debt
  b.unreported = sends_reports(b) and debt or 0
end

-- Returns the us for which a region has been unreachable, or nil if it is reachable.
local function outage_of(b, region)
  local _, last = b.outages:find(' ' .. region .. '=', 1, true)
  return last and b.outages:match('^%d+', last + 1) + 0
end

-- Decides whether a copy that was stored as away is now away, stranded or a part, and sets its tokens.
local function resolve_away(b)
  local MAX_STRANDED = MINUTE
  -- Other regions may notice an outage this much later, and refuse claims while they are stranded.
  local NOTICE_LAG = 2e6

  b.left = math.min(0, b.balance)
  b.total = refilled(b.estimate, math.max(b.estimate_at, b.frozen_at), b.rate, b.whole)
  if now >= b.ends_at then return end_stay(b, 1, 0) end -- full, and free to claim

  local outage = outage_of(b, b.home)
  if not outage then return end

  -- Away -> Stranded. Each outage starts without tokens, so a flapping link hands out no capacity.
  local began = math.max(now - outage, b.frozen_at)
  if b.balance_at < began then
    b.balance = b.left
    b.balance_at = began
  end
  b.role = STRANDED
  b.left = refilled(b.balance, b.balance_at, b.refill, b.capacity)
  -- Store how much debt the refill has paid. A read after the outage could not work that out.
  b.changed = b.balance < 0
  if now - began < MAX_STRANDED then return end

  -- Stranded -> Part. The estimate stands in for the level that the home cannot send.
  local left = b.left
  local total = b.total
  local level = (total - math.min(0, left)) / b.whole
  end_stay(b, level, math.max(0, began + MAX_STRANDED + NOTICE_LAG - now))
  if left > 0 then b.left = math.max(left, b.left) end
  b.total = total
end

-- Ends the claim or the tenure of a part or a home, if its time is over.
local function apply_deadlines(b, written_at)
  if now < written_at then -- the clock stepped back: refill and pauses continue from now
    b.checked_at = math.min(b.checked_at, now)
    b.paused_until = math.min(b.paused_until, now + CLAIM_PAUSE)
    b.claim_until = 0
    b.changed = true
  end

  if b.claim_until <= now then b.claim_until = 0 end
  if b.role == HOME and b.ends_at <= now then
    -- A home that was still renewing need not be full, and its end message must say so.
    b.level = b.left / b.whole
    b.level_at = now
    become_part(b, b.level, 0)
  end
end

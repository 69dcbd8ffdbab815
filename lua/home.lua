-- The rules of homes that a check needs; visit.lua has the others. Follows home_value.lua.
-- docs/design/buckets.md explains them.

local function may_claim(b)
  return b.role == 'p' and b.claims == 'any' and b.claim_until == 0 and b.paused <= now
end

local function full_in_time(b) return now + (b.whole - b.left) / b.rate < b.ends end

-- The budget bounds what passes beside a region that has lost its state, and is a part again.
local function renewal_due(b)
  return b.role == 'h' and b.claim_until == 0 and (b.spent >= math.max(b.whole, b.rate * MINUTE) or b.voters_now > b.voters
    or now + b.life / 2 >= b.ends or not full_in_time(b))
end

local function role_of(b) return b.stranded and 's' or b.role end

-- A home needs no report, so a claim holds it back, and sends it if it loses. Returns the report that remains due.
local function hold_back(b, report)
  b.unreported = b.unreported + report
  return 0
end

-- Counts spending of this region in the estimate, and returns what is due to be reported. An estimate
-- without reports misses refunds elsewhere, so spending alone does not take it below 0.
local function count(b, amount)
  if reports(b) then return tally(b, amount, b.regions) end
  b.total = math.min(b.whole, math.max(b.total - amount, math.min(0, b.total)))
  return 0
end

-- Whether a check may take a cost that its copy lacks. home.Floor is the same floor.
local function overdraws(b, cost)
  local allowed = b.overdraft == 'now' or (b.overdraft == 'stranded' and b.stranded)
  local floor = (b.role == 'a' and 0 or b.capacity) - b.whole
  return allowed and cost <= math.min(b.total, b.left - floor) + 1e-6
end

-- Charges a check to a part, and returns its report and whether a claim is due.
local function check_part(b, cost, take)
  local report = 0
  local used = b.capacity > 0 and b.capacity - b.left or b.whole - b.total
  b.checked, b.busy = now, used > 1e-6 and 1 or 0
  if take then b.left, report = b.left - cost, count(b, cost) end
  local due = b.busy == 1 and may_claim(b) and (report ~= 0 or b.left < b.capacity / 2)
  return (due or b.claim_until > 0) and hold_back(b, report) or report, due
end

local function check_home(b, cost, take)
  if take then b.left, b.spent = b.left - cost, b.spent + cost end
  b.strays, b.voters = math.max(0, b.strays - 1), math.min(b.voters, b.voters_now)
  return b.claims == 'none' or renewal_due(b)
end

-- The last result is the role (p, h, a, or s for stranded), 1 if a round is due, and the home of a copy that is away.
function check.follow(key, capacity, cost, at)
  local b = read_follow(key, capacity, at)
  return FOLLOW_ARGUMENTS, overdraws(b, cost) and 0 or bucket_wait(b, cost), function(take)
    local report, due = 0, false
    if cost > 0 and b.role == 'h' then
      due, b.changed = check_home(b, cost, take), true
    elseif cost > 0 and b.role == 'p' then
      b.changed, report, due = true, check_part(b, cost, take)
    elseif cost > 0 and take then
      b.left, b.changed = b.left - cost, true
      count(b, cost)
    end
    if b.changed then write_follow(b) end
    local state = role_of(b) .. (due and ' 1' or ' 0') .. (b.role == 'a' and ' ' .. b.at or '')
    return fraction(b.left), fraction(b.total), fraction(b.unreported), fraction(report), state
  end
end

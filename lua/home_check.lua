-- A check of a bucket that can have a home, for take.lua. Follows home_value.lua.
-- A check makes no claim itself. It tells the node that a round is due, which then runs visit.lua.

-- Whether a check may take a cost that its copy lacks. home.Floor is the same floor.
local function overdraws(b, cost)
  local allowed = b.overdraft == 'now' or (b.overdraft == 'stranded' and b.role == STRANDED)
  if not allowed then return false end

  local floor = (is_frozen(b) and 0 or b.capacity) - b.whole
  return cost <= math.min(b.total, b.left - floor) + EPSILON
end

-- Records a check in a part. Returns the amount to report now, and whether a claim is due.
local function check_part(b, cost, take)
  local CLAIM_BELOW_LEVEL = 0.5

  local used = b.capacity > 0 and b.capacity - b.left or b.whole - b.total
  local busy = used > EPSILON
  b.checked_at = now
  b.busy = busy and 1 or 0
  b.changed = true

  local report = 0
  if take then
    b.left = b.left - cost
    report = count_spending(b, cost)
  end

  local claim_due = busy and may_claim(b) and (report ~= 0 or b.left < b.capacity * CLAIM_BELOW_LEVEL)
  if claim_due or b.claim_until > 0 then -- the report is needed only if the claim loses
    b.unreported = b.unreported + report
    report = 0
  end
  return report, claim_due
end

-- Records a check in a home. Returns whether the home must be ended or renewed.
local function check_home(b, cost, take)
  if take then
    b.left = b.left - cost
    b.spent = b.spent + cost
  end
  b.strays = math.max(0, b.strays - 1)
  b.voters = math.min(b.voters, b.voters_now)
  b.changed = true

  return b.claims == 'none' or renewal_due(b)
end

-- The last result has these words: the role, 1 if a round is due or else 0, and a frozen copy's home.
function check.follow(key, capacity, cost, at)
  local b = read_copy(key, capacity, at)
  local wait = overdraws(b, cost) and 0 or bucket_wait(b, cost)

  return wait, function(take)
    local report = 0
    local round_due = false
    if cost > 0 and b.role == HOME then
      round_due = check_home(b, cost, take)
    elseif cost > 0 and b.role == PART then
      report, round_due = check_part(b, cost, take)
    elseif cost > 0 and take then
      b.left = b.left - cost
      b.changed = true
      count_spending(b, cost)
    end
    if b.changed then write_copy(b) end

    local state = b.role .. (round_due and ' 1' or ' 0')
    if is_frozen(b) then state = state .. ' ' .. b.home end
    return fraction(b.left), fraction(b.total), fraction(b.unreported), fraction(report), state
  end
end

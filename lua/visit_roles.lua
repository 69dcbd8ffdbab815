-- The changes of role that messages cause, as in the table of docs/design/buckets.md.
-- home.lua has those that time causes. Follows visit_arguments.lua.

-- Returns this region's end message (home.End), or nothing while it is the home or claiming.
local function own_end_message()
  if b.role == HOME or b.claim_until > 0 then return end
  return {
    up_to = math.max(b.claim_id, now - 1), -- below the id of the next claim
    won_id = b.won_id,
    level = math.min(1, b.level + math.max(0, now - b.level_at) * b.rate / b.whole),
  }
end

-- Part -> Claiming, or Home -> Renewing. The claim expires after timeout us.
local function begin_claim(timeout)
  local MIN_TENURE = 5 * MINUTE
  local MAX_DOUBLED_TENURE = 60 * MINUTE

  local two_refills = 2 * b.whole / b.rate
  local tenure = math.ceil(math.max(MIN_TENURE, two_refills) / 1e3) * 1e3 -- messages carry whole ms
  if b.role == HOME then
    tenure = math.max(tenure, math.min(2 * b.tenure, MAX_DOUBLED_TENURE))
    result.event = 'renewing'
  else
    -- A voter that has missed the end of an earlier claim must hear it before it agrees again.
    result.end_message = own_end_message()
    result.event = 'claimed'
  end

  b.claim_id = math.max(now, b.claim_id + 1)
  b.claim_until = now + timeout
  b.changed = true
  result.claim = {id = b.claim_id, tenure = tenure}
end

-- Claiming -> Part. It also keeps a part that was not claiming from doing so.
local function pause_claims()
  b.claim_until = 0
  b.paused_until = now + CLAIM_PAUSE
  b.changed = true
end

-- Renewing -> Home, and the last step of become_home.
local function begin_tenure(tenure)
  b.won_id = b.claim_id
  b.claim_until = 0
  b.spent = 0
  b.voters = b.voters_now
  b.tenure = tenure
  -- The id is a time before the claim was sent, so the tenure ends before any voter's stay.
  b.ends_at = math.min(b.claim_id, now) + tenure
  b.changed = true
end

-- Claiming -> Home.
local function become_home(tokens, tenure)
  set_role(b, HOME)
  b.left = math.min(b.whole, tokens)
  b.strays = 0
  begin_tenure(tenure)
end

-- Home or Renewing -> Part. The reason is one of home.Ends.
local function end_home(reason)
  b.level = b.left / b.whole
  b.level_at = now
  become_part(b, b.level, CLAIM_PAUSE)
  result.event = reason
end

-- Part -> Away, for a claim of the sender. The caller sets the end of the stay.
local function freeze(claim_id)
  b.home = request.sender
  b.first_id = claim_id
  b.agreed_id = claim_id
  b.ends_at = 0
  b.frozen = b.left
  b.frozen_at = now
  b.frozen_share = b.capacity_share
  b.balance = 0
  b.balance_at = 0

  local total = b.total
  set_role(b, AWAY)
  b.left = 0
  b.total = total
end

-- Away or Stranded -> Part, if the end message is from the copy's home and covers its latest claim.
local function hear_end(message)
  if not is_frozen(b) or b.home ~= request.sender or message.up_to < b.agreed_id then return end

  if message.won_id >= b.first_id then
    end_stay(b, message.level, CLAIM_PAUSE)
  else -- no claim of this stay won, so no other region has used the frozen tokens or their refill
    local total = b.total
    end_stay(b, 0, CLAIM_PAUSE)

    local growth = growth_since(b, b.frozen_share)
    local thawed = refilled(b.frozen, b.frozen_at, b.refill - growth * b.rate, b.capacity - growth * b.whole)
    b.left = b.left + math.min(b.capacity, thawed + growth * math.max(0, total))
    b.total = total
  end
  b.agreed_id = message.up_to

  -- A debt from the stay may be due for a report. If the visit has a tally, that reports it.
  if request.tally_kind == '' then result.report = count_spending(b, 0) end
end

-- lend.lua for a bucket that can have a home: applies a transfer, and the step of its message.
-- Follows common.lua, bucket.lua, move.lua, home_value.lua and home.lua. docs/design/buckets.md explains the rules.
--
-- KEYS  the bucket
-- ARGV  1      capacity of the part
--       2-9    the arguments of read_follow
--       10-14  tokens wanted, fraction to give at least, tokens that must stay, kind of tally, its amount, as in lend.lua
--       15     the sender's region
--       16-18  its home.End: up to, won, level; up to is 0 if it sent none
--       19     the step (see home.Step), followed by the arguments of that function in steps
-- Returns the five results of lend.lua, then the role, the home, this region's home.End (up to is 0 if it has none),
-- 1 if it agreed, the tokens that it froze, the home.Event, the id and life in us of a new claim, and the number of checks admitted.
local b = read_follow(KEYS[1], ARGV[1] + 0, 2)
local want, part, keep, from = ARGV[10] + 0, ARGV[11] + 0, ARGV[12] + 0, ARGV[15]
local out, report, agreed, frozen, event, claim_id, claim_life, admitted = 0, 0, 0, 0, '', 0, 0, 0

local FIRST_LIFE, LONGEST_LIFE = 5 * MINUTE, 60 * MINUTE
-- A stay outlasts its home by this much, for clocks of different speed.
local GRACE = 1e6
local MAX_STRAYS = 3

-- Takes as much of a deposit as the copy owes.
local function pay()
  if want < 0 and b.left < 0 then out = move(b, math.max(want, b.left), 0, 0) end
end

local function lend()
  if b.role == 'h' then
    out = move(b, want, 0, math.min(0, keep))
    b.spent = b.spent + math.ceil(math.max(0, out))
  elseif b.role == 'p' or b.stranded then
    out = move(b, want, part, keep)
  else
    pay()
  end
end

local function end_home(reason)
  b.level, b.level_at, event = b.left / b.whole, now, reason
  start_part(b, b.level, MINUTE)
end

local function pause()
  b.claim_until, b.paused, b.changed = 0, now + MINUTE, true
end

-- Only the home's message turns an away copy into a part. If no claim of this stay won, nobody has used its share.
local function hear_end(up_to, won, level)
  if b.role ~= 'a' or b.at ~= from or up_to < b.agreed then return end
  if won >= b.first then
    end_stay(b, level, MINUTE)
  else
    local total = b.total
    end_stay(b, 0, MINUTE)
    b.left, b.total = b.left + refilled(b.frozen, b.frozen_at, b.refill, b.capacity), total
  end
  if ARGV[13] == '' then report = count(b, 0) end
  b.agreed = up_to
end

-- Returns this region's home.End. The id of its next claim is higher.
local function own_end()
  if b.role == 'h' or b.claim_until > 0 then return 0, 0, 0 end
  return math.max(b.id, now - 1), b.won, math.min(1, b.level + math.max(0, now - b.level_at) * b.rate / b.whole)
end

local steps = {pay = pay}
local told -- the End of a first claim, from before that claim stood

function steps.neutral()
  lend()
  if b.role == 'h' and out > 0 and not full_in_time(b) then end_home('debt') end
end

function steps.spend()
  lend()
  if b.role == 'h' then
    end_home('part')
  elseif b.claim_until > 0 then
    pause()
  end
end

function steps.stray(checks)
  if b.role ~= 'h' then return steps.spend() end
  lend()
  b.strays, b.changed = b.strays + 100 * checks, true
  if b.claims == 'none' then
    end_home('drain')
  elseif b.strays > 100 * MAX_STRAYS then
    end_home('strays')
  elseif not full_in_time(b) then
    end_home('debt')
  end
end

function steps.repay(checks)
  steps.stray(checks)
  if b.role == 'h' and out < want - 1e-6 then end_home('debt') end
end

function steps.propose(id, life)
  local idle = b.role == 'p' and b.claim_until == 0 and now - b.checked >= MINUTE and b.left >= -1e-6
  if idle and not (b.at == from and id <= b.agreed) and not outage_of(b, from) then
    out = move(b, want, 0, keep)
    b.at, b.first, b.agreed, b.ends = from, id, id, 0
    b.frozen, b.frozen_at, b.spare, b.spare_at = b.left, now, 0, 0
    local total = b.total
    set_role(b, 'a')
    b.left, b.total = 0, total
  end
  if b.role == 'a' and b.at == from then
    agreed, frozen = 1, id == b.first and b.frozen or 0
    b.agreed, b.ends, b.changed = math.max(b.agreed, id), math.max(b.ends, now + life + GRACE), true
  else
    steps.spend()
    if b.role == 'p' then pause() end
  end
end

function steps.reset()
  if b.role == 'h' then event = 'reset' end
  b.level, b.level_at = 1, now
  start_part(b, 1, MINUTE)
end

function steps.open(claim_for, by_estimate)
  if b.role == 'h' and b.claims == 'none' then
    lend()
    return end_home('drain')
  end
  local claims = may_claim(b) and b.busy == 1
  if not (claims and by_estimate == 1) then lend() end -- the estimate would count lent tokens a second time
  if claims or renewal_due(b) then
    told = {own_end()}
    event, claim_life = 'claimed', math.ceil(math.max(FIRST_LIFE, 2 * b.whole / b.rate) / 1e3) * 1e3
    if b.role == 'h' then event, claim_life = 'renewing', math.max(claim_life, math.min(2 * b.life, LONGEST_LIFE)) end
    claim_id = math.max(now, b.id + 1)
    b.id, b.claim_until, b.changed = claim_id, now + claim_for, true
  end
end

function steps.decline()
  if renewal_due(b) or b.role == 'h' and b.claims == 'none' then
    end_home('renewal')
  elseif may_claim(b) then
    pause()
  end
end

function steps.lose(id)
  if b.id == id and b.won ~= id and b.role == 'h' then
    end_home('renewal')
  elseif b.id == id and b.claim_until > 0 then
    pause()
  end
  if reports(b) then report, b.changed = count(b, 0), true end
end

-- The transfer applies only if the claim wins. A deposit then counts as frozen tokens do.
function steps.win(id, life, all_frozen, by_estimate)
  local left = b.left + all_frozen + math.max(0, -want)
  if by_estimate == 1 then left = math.max(left, b.total) end
  -- A home in debt would let every other region overdraw anew. Frozen tokens have missed some refill.
  local in_debt = b.role == 'p' and refilled(left, id, b.rate, b.whole) < -1e-6
  if b.id ~= id or b.claim_until == 0 or in_debt then return steps.lose(id) end
  event = 'renewed'
  if b.role == 'p' then
    set_role(b, 'h')
    event, b.left, b.strays = 'won', math.min(b.whole, left), 0
  end
  -- The life counts from before the claim was sent, so every stay ends later.
  b.won, b.claim_until, b.spent, b.voters, b.life, b.ends, b.changed = id, 0, 0, b.voters_now, life, math.min(id, now) + life, true
  if want > 0 then lend() else out = want end
end

-- Counts checks that hold borrowed tokens. If the copy has run into debt while they waited, the tokens
-- belong to that debt, so the checks pass only as far as the estimate covers them.
function steps.admit()
  for i = 20, #ARGV do
    local cost = ARGV[i] + 0
    if b.left < -1e-6 and cost > b.total + 1e-6 then break end
    admitted = admitted + 1
    if b.role ~= 'h' then report, b.changed = report + count(b, cost), true end
  end
end

-- The debt includes all spending so far, so none is left to report.
function steps.indebt(debt)
  b.total, b.unreported, b.changed = math.min(b.total, -debt), 0, true
end

if ARGV[16] ~= '0' then hear_end(ARGV[16] + 0, ARGV[17] + 0, ARGV[18] + 0) end
steps[ARGV[19]](tonumber(ARGV[20] or ''), tonumber(ARGV[21] or ''), tonumber(ARGV[22] or ''), tonumber(ARGV[23] or ''))
local kind, amount = ARGV[13], ARGV[14] + 0
if kind ~= '' and reports(b) then
  report, b.changed = apply_tally(b, kind, amount, b.regions), true
elseif kind ~= '' and kind ~= 'measured' and b.role ~= 'h' then
  report, b.changed = count(b, amount), true
end
if b.claim_until > 0 then report = hold_back(b, report) end
if b.changed or out ~= 0 then
  write_follow(b)
elseif b.role == 'p' and b.refill > 0 then
  keep_bucket(b)
end

told = told or {own_end()}
return {
  fraction(math.abs(out)), fraction(b.left), fraction(b.total), fraction(b.unreported), fraction(report),
  role_of(b), b.role == 'a' and b.at or '', told[1], told[2], fraction(told[3]), agreed, fraction(frozen), event, claim_id, claim_life, admitted,
}

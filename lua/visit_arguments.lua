-- The arguments and results of visit.lua: a home.Visit and a home.Outcome. Follows home_value.lua.
-- visitCommand and outcome in homes.go list them in the same order.
local part_capacity = ARGV[1] + 0
local b = read_copy(KEYS[1], part_capacity, 2) -- reads ARGV[2] to ARGV[10]

local request = {
  -- The transfer, as in lend.lua.
  want = ARGV[11] + 0,
  min_fraction = ARGV[12] + 0,
  keep = ARGV[13] + 0,
  tally_kind = ARGV[14],
  tally_amount = ARGV[15] + 0,

  -- The home.Message.
  sender = ARGV[16],
  end_message = ARGV[17] ~= '0' and {
    up_to = ARGV[17] + 0,
    won_id = ARGV[18] + 0,
    level = ARGV[19] + 0,
  },
  step = ARGV[20],
}
-- The step's own arguments follow ARGV[STEP].
local STEP = 20

local result = {
  out = 0, -- tokens that left the copy, negative for those that came in
  report = 0, -- spending to report to the other regions
  agreed = false, -- to the sender's claim
  frozen = 0, -- tokens set aside for that claim
  event = '', -- a home.Event
  claim = false, -- the claim that this visit began: its id and tenure
  end_message = false, -- this region's
  admitted = 0, -- the number of checks that steps.admit let pass
}

local function reply()
  local end_message = result.end_message
  local claim = result.claim
  return {
    fraction(math.abs(result.out)),
    fraction(b.left),
    fraction(b.total),
    fraction(b.unreported),
    fraction(result.report),

    b.role,
    is_frozen(b) and b.home or '',

    end_message and end_message.up_to or 0,
    end_message and end_message.won_id or 0,
    end_message and fraction(end_message.level) or 0,

    result.agreed and 1 or 0,
    fraction(result.frozen),

    result.event,
    claim and claim.id or 0,
    claim and claim.tenure or 0,
    result.admitted,
  }
end

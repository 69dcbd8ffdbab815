-- Reads and writes a region's copy of a bucket that can have a home. Follows home.lua.
--
-- The value is that of bucket.lua, then a role and that role's FIELDS, which new_copy describes.
-- Only a part has the estimate of bucket.lua; other roles have "- -" in its place.
-- The share of bucket.lua comes last. An away copy stores that of its frozen tokens.
-- Scripts that know no homes ignore the role. They read a home as a part, and an away copy as an
-- empty part, because its time lies in the future.
local FIELDS = {
  [PART] = {
    'checked_at', 'busy', 'paused_until', 'claim_until',
    'claim_id', 'won_id', 'level', 'level_at', 'agreed_id', 'home',
  },
  [HOME] = {'spent', 'strays', 'voters', 'ends_at', 'tenure', 'claim_until', 'claim_id', 'won_id'},
  [AWAY] = {
    'first_id', 'ends_at', 'frozen', 'estimate', 'frozen_at', 'credit_at', 'balance', 'balance_at',
    'claim_id', 'won_id', 'level', 'level_at', 'agreed_id', 'home', 'estimate_at',
  },
}

-- Returns a full part, for the arguments from ARGV[at] on. It also has the fields of bucket.lua.
-- Times are in us, and 0 is never.
local function new_copy(key, capacity, at)
  local b = {
    key = key,
    changed = false, -- the copy must be written

    -- The arguments; see home.Terms.
    part_capacity = capacity,
    part_refill = ARGV[at] + 0,
    overdraft = ARGV[at + 1], -- 'no', 'stranded' or 'now'
    regions = ARGV[at + 2] + 0, -- 0 if the bucket sends no reports
    whole = ARGV[at + 3] + 0,
    rate = ARGV[at + 4] + 0,
    voters_now = ARGV[at + 5] + 0,
    claims = ARGV[at + 6], -- those that the region may make: 'any', 'renewals', or 'none' while it drains
    outages = ARGV[at + 7],
    capacity_share = tonumber(ARGV[at + 8]), -- as in bucket.lua

    -- This region's claims.
    claim_until = 0, -- when the undecided claim expires; set only while claiming or renewing
    claim_id = 0, -- the last claim
    won_id = 0, -- the last claim that won
    level = 1, -- how full the bucket was when this region's home ended
    level_at = 0,

    -- A part.
    checked_at = 0, -- the last check in this region
    busy = 0, -- 1 if that check found the part less than full
    paused_until = 0, -- the region makes no claim before this time

    -- A home.
    spent = 0, -- tokens since the last claim won
    strays = 0, -- each stray adds STRAY_WEIGHT, and each check at the home subtracts 1
    voters = 0, -- the number of regions that agreed and still answer
    tenure = 0,
    ends_at = 0, -- the end of the tenure, or of an away copy's stay

    -- An away copy. A part keeps home and agreed_id from its last stay, to refuse late claims.
    home = '-', -- the region that is the home, or has claimed to be
    first_id = 0, -- the claim that began the stay
    agreed_id = 0, -- the latest claim of that region
    frozen = 0, -- the tokens that the part had
    frozen_at = 0,
    frozen_share = nil, -- the part's capacity_share
    estimate = 0, -- the total of bucket.lua
    estimate_at = 0, -- missing in a value of 0.4.0, where frozen_at applies
    balance = 0, -- a debt if negative, or else the tokens of a stranded copy
    balance_at = 0,
    credit_at = 0, -- read only by 0.4.0
  }
  set_role(b, PART)
  return b
end

-- Whether the part has the share with which every policy begins.
local function has_even_share(b)
  return b.capacity_share and math.abs(b.capacity_share * b.regions - 1e9) < b.regions
end

-- Returns the copy as it is now, after the refill and the changes of role that time has caused.
local function read_copy(key, capacity, at)
  local b = new_copy(key, capacity, at)
  local value = redis.pcall('GET', key)
  if not value then return b end

  local words = {}
  if type(value) == 'string' then
    local count = 0
    for word in value:gmatch('%S+') do
      count = count + 1
      words[count] = word
    end
  end

  local BEFORE_FIELDS = 5
  local tokens = finite(words[1])
  local time = finite(words[2])
  local total = words[3]
  local unreported = words[4]
  local role = words[5] or '' -- missing in a value of bucket.lua
  if not (tokens and time) then
    discard(key)
    return b
  end

  local stored_share = stored_share_of(value)
  if stored_share then
    words[#words] = nil
  elseif role == '' and has_even_share(b) then
    -- Nodes that write no role may have sent no reports, so the tokens are safer than the estimate.
    stored_share = b.capacity_share
  end

  local fields = FIELDS[role]
  if fields then
    if role ~= PART then set_role(b, role) end
    for i = 1, math.min(#words - BEFORE_FIELDS, #fields) do
      local field = fields[i]
      local text = words[BEFORE_FIELDS + i]
      if field == 'home' then
        b.home = text
      elseif text == '0' then -- common, and much faster than parsing it
        b[field] = 0
      else
        b[field] = finite(text) or 0
      end
    end
  end

  if role == AWAY then
    b.frozen_share = stored_share
    resolve_away(b)
  else
    refill_bucket(b, tokens, time, total, unreported, stored_share)
    apply_deadlines(b, time)
  end
  return b
end

-- Returns when the key may expire, because a full part can stand in for the copy.
local function expires_at(b)
  if b.role ~= PART then
    if b.role == HOME or b.left < 0 then return math.max(b.ends_at, full_at(b)) end
    return b.ends_at
  end

  local lowest_level = math.min(0, b.left / (b.capacity > 0 and b.capacity or b.whole), b.total / b.whole)
  local own_full_at = now + (1 - lowest_level) * b.whole / b.rate
  -- Other regions may still need the level at which this region's home ended.
  local level_full_at = b.level_at + (1 - b.level) * b.whole / b.rate
  -- A pause shows that several regions use the bucket, so the part must remember its last check.
  local idle_at = b.paused_until > 0 and b.checked_at + IDLE_AFTER or 0
  return math.max(own_full_at, level_full_at, idle_at, b.paused_until, b.claim_until)
end

local function write_copy(b)
  -- A part that has made no claim and agreed to none stores only this many of its fields.
  local PLAIN_PART_FIELDS = 4
  local MAX_INTEGER = 1e18

  local role = b.role
  local bucket, share
  if role == PART then
    bucket = format_bucket(b)
    share = b.capacity_share
  elseif role == HOME then
    bucket = format_bucket(b) .. ' - -'
  else
    if role == STRANDED then b.balance_at = now end
    if role == STRANDED or b.left < 0 or b.balance < 0 then b.balance = b.left end
    b.estimate = b.total
    b.estimate_at = now
    bucket = '0 ' .. integer(b.ends_at) .. ' - -'
    role = AWAY
    share = b.frozen_share
  end

  local words = {bucket, role}
  local before_fields = #words
  local fields = FIELDS[role]
  local plain = role == PART and b.claim_id == 0 and b.agreed_id == 0
  for i = 1, plain and PLAIN_PART_FIELDS or #fields do
    local value = b[fields[i]]
    if value == 0 then -- common, and much faster than formatting it
      value = '0'
    elseif fields[i] ~= 'home' then
      local is_integer = value % 1 == 0 and value < MAX_INTEGER and value > -MAX_INTEGER
      value = (is_integer and '%d' or '%.17g'):format(value)
    end
    words[before_fields + i] = value
  end

  local ttl = math.floor(math.max(0, expires_at(b) - now) / 1e3) + 1
  redis.call('PSETEX', b.key, integer(math.min(MAX_TTL_MS, ttl)), table.concat(words, ' ') .. format_share(share))
end

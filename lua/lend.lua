-- Moves as many tokens as possible out of a bucket or into it, and updates its estimate.
-- Follows common.lua, bucket.lua and move.lua.
--
-- KEYS  the bucket
-- ARGV  the fields of a quota.Loan, a quota.Tracking and a quota.Tally, as named below
-- Returns a quota.Balance
local capacity = ARGV[1] + 0
local refill = ARGV[2] + 0 -- per us
local want = ARGV[3] + 0 -- negative for a deposit
local min_fraction = ARGV[4] + 0
local keep = ARGV[5] + 0 -- negative if debt is allowed
local share = ARGV[6] + 0 -- 0 unless the bucket is tracked
local regions = ARGV[7] + 0
local tally_kind = ARGV[8] -- empty without a tally
local tally_amount = ARGV[9] + 0
local not_into_debt = ARGV[10] == '1' -- a bucket in debt refuses a deposit
local capacity_share = tonumber(ARGV[11]) -- in billionths; empty unless the part stores it

local b = read_bucket(KEYS[1], capacity, refill, share, capacity_share)

local refused = want < 0 and not_into_debt and b.left < -EPSILON
local out = refused and 0 or move(b, want, min_fraction, keep)
local report = apply_tally(b, tally_kind, tally_amount, regions)

if out ~= 0 or tally_kind ~= '' then
  write_bucket(b)
else
  extend_ttl(b)
end

return {fraction(math.abs(out)), fraction(b.left), fraction(b.total), fraction(b.unreported), fraction(report)}

-- Moves as many tokens as possible out of a bucket or into it, and updates its estimate.
-- Follows common.lua and bucket.lua.
--
-- KEYS  the bucket
-- ARGV  capacity, refill per us, tokens wanted (negative: put in),
--       fraction of the bucket to give at least, tokens that must stay (negative: debt is allowed),
--       share (0: not tracked), regions, kind of tally (see quota.TallyKind), its amount,
--       1 if a bucket in debt takes nothing in
-- Returns tokens moved (never negative), tokens left, total, unreported, report
local b = read_bucket(KEYS[1], ARGV[1] + 0, ARGV[2] + 0, ARGV[6] + 0)
local want, kind, amount = ARGV[3] + 0, ARGV[8], ARGV[9] + 0

local out
if want < 0 and ARGV[10] == '1' and b.left < -1e-6 then
  out = 0
elseif want < 0 then
  out = math.max(want, b.left - b.capacity)
else
  out = math.max(0, math.min(b.left - ARGV[5], math.max(want, ARGV[4] * b.left)))
end
b.left = b.left - out

local report = 0
if kind == 'here' or kind == 'corrected' then
  report = tally(b, amount, ARGV[7] + 0, kind == 'corrected')
elseif kind == 'elsewhere' then
  b.total = math.min(b.whole, b.total - amount)
elseif kind == 'measured' then
  b.total = math.min(b.whole, amount)
end

if out ~= 0 or kind ~= '' then write_bucket(b) else keep_bucket(b) end
return {fraction(math.abs(out)), fraction(b.left), fraction(b.total), fraction(b.unreported), fraction(report)}

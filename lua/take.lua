-- Takes from every limit of a request, or from none. Follows common.lua and the files of the kinds in use.
-- Comparisons allow 1e-6, because fractions do not add up exactly.
--
-- KEYS  one per limit, all different and in one hash slot
-- ARGV  for each key its kind, capacity and cost, and then by kind:
--         bucket  refill per us, share (0: not tracked), regions
--         follow  a bucket that can have a home: the arguments of read_follow in home_value.lua
--         set     window in us, member, lockFor in us
--         quota   regions, mode (probe, force, cautious, overdraft or empty), region, customer, terms, ttl in ms, plans, time of the check,
--                 included, final (0 or 1), claim (0 or 1)
--         note    ttl in ms, text
-- Returns six per key: what is left, the us until the cost fits (0: now, -1: not by waiting), and by kind:
--         bucket  total, unreported, report, 0
--         follow  total, unreported, report, the words "role due home" (see check.follow)
--         set     0, 0, 0, 0
--         quota   own spent, own returned, unagreed, the flags of routine.lua
--         note    the text that was there, 0, 0, 0
-- The writer of each quota's record follows these, or an empty text, and then granted + waived if its cost did not fit.
-- Numbers of tokens and members of buckets and sets are encoded by fraction().
local waits, finish, fits, at = {}, {}, true, 1
for i = 1, #KEYS do
  local arguments, wait, last_step = check[ARGV[at]](KEYS[i], ARGV[at + 1] + 0, ARGV[at + 2] + 0, at + 3)
  waits[i], finish[i] = wait, last_step
  fits, at = fits and wait == 0, at + 3 + arguments
end
local result, last = {0, 0, 0, 0, 0, 0}, 6 * #KEYS
for i = 1, #KEYS do
  local n, left, a, b, c, d, writer, given = 6 * i, finish[i](fits)
  result[n - 5] = left
  result[n - 4] = waits[i]
  result[n - 3] = a
  result[n - 2] = b
  result[n - 1] = c
  result[n] = d
  if writer then last, result[last + 1] = last + 1, writer end
  if given then last, result[last + 1] = last + 1, given end
end
return result

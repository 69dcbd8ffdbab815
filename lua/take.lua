-- Takes from every limit of a request, or from none. Follows common.lua and the files of the kinds in use.
--
-- KEYS  one per limit, all different and in one hash slot
-- ARGV  for each key its kind, capacity and cost, and then by kind:
--         bucket  refill per us, share (0: not tracked), regions, the share to store in billionths or empty
--         follow  a bucket that can have a home: the arguments of new_copy in home_value.lua
--         set     window in us, member, lockFor in us
--         quota   regions, mode (probe, force, cautious, overdraft or empty), region, customer, terms, ttl in ms,
--                 plans, time of the check, included, final (0 or 1), claim (0 or 1)
--         note    ttl in ms, text
-- Returns six per key: what is left, the us until the cost fits (0: now, -1: not by waiting), and by kind:
--         bucket  total, unreported, report, 0
--         follow  total, unreported, report, the words "role due home" (see check.follow)
--         set     0, 0, 0, 0
--         quota   own spent, own returned, unagreed, the flags of routine.lua
--         note    the text that was there, 0, 0, 0
-- The writer of each quota's record follows these, or an empty text,
-- and then granted + waived if its cost did not fit.
-- Numbers of tokens and members of buckets and sets are encoded by fraction().
local COMMON_ARGUMENTS = 3
local RESULTS_PER_KEY = 6

-- Find out whether every cost fits.
local waits = {}
local finishers = {}
local fits = true
local at = 1
for i = 1, #KEYS do
  local kind = ARGV[at]
  local capacity = ARGV[at + 1] + 0
  local cost = ARGV[at + 2] + 0
  local own_arguments, wait, finish = check[kind](KEYS[i], capacity, cost, at + COMMON_ARGUMENTS)

  waits[i] = wait
  finishers[i] = finish
  fits = fits and wait == 0
  at = at + COMMON_ARGUMENTS + own_arguments
end

-- Take the costs if so, and collect the results.
local result = {0, 0, 0, 0, 0, 0} -- allocated at once for the first key
local last = RESULTS_PER_KEY * #KEYS
for i = 1, #KEYS do
  local left, third, fourth, fifth, sixth, writer, given = finishers[i](fits)

  local before = RESULTS_PER_KEY * (i - 1)
  result[before + 1] = left
  result[before + 2] = waits[i]
  result[before + 3] = third
  result[before + 4] = fourth
  result[before + 5] = fifth
  result[before + 6] = sixth

  if writer then
    last = last + 1
    result[last] = writer
  end
  if given then
    last = last + 1
    result[last] = given
  end
end
return result

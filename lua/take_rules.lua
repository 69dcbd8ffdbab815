-- The last step of take.lua for a limit, which decides it by the general rules of its kind.
-- Follows the file that defines its check.
local wait, finish = check[kind](key, capacity, cost, own)
local all_fit = take(i + 1, next_at, fits and wait == 0, now, life)

local left, third, fourth, fifth, sixth, writer, given = finish(all_fit)
return {left, wait, third, fourth, fifth, sixth, writer, given}, all_fit

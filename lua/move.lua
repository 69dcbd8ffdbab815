-- The two halves of a transfer, for lend.lua and visit.lua. Follows bucket.lua.

-- Takes the wanted tokens out of a bucket, or min_fraction of its tokens if that is more, as far as
-- keep tokens remain. A negative want puts tokens in, up to the capacity.
-- Returns the tokens that went out, negative for those that came in.
local function move(b, want, min_fraction, keep)
  local out
  if want < 0 then
    out = math.min(0, math.max(want, b.left - b.capacity))
  else
    out = math.max(0, math.min(b.left - keep, math.max(want, min_fraction * b.left)))
  end

  b.left = b.left - out
  return out
end

-- Applies a quota.Tally to the estimate, and returns the amount to report now.
local function apply_tally(b, kind, amount, regions)
  if kind == 'here' or kind == 'corrected' then
    return tally(b, amount, regions, kind == 'corrected')
  elseif kind == 'elsewhere' then
    b.total = math.min(b.whole, b.total - amount)
  elseif kind == 'measured' then
    b.total = math.min(b.whole, amount)
  end
  return 0
end

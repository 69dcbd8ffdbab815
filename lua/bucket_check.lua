-- The kinds bucket and tracked of take.lua. Follows bucket.lua.

local function check_bucket(b, cost, regions)
  local wait = bucket_wait(b, cost)

  return wait, function(take)
    local report = 0
    if take and cost > 0 then
      b.left = b.left - cost
      if b.tracked then report = tally(b, cost, regions + 0) end
      write_bucket(b)
    elseif wait > 0 and b.moved then -- the wait assumes the refill of the new share
      write_bucket(b)
    else
      extend_ttl(b)
    end

    if not b.tracked then return fraction(b.left), 0, 0, 0, 0 end
    return fraction(b.left), fraction(b.total), fraction(b.unreported), fraction(report), 0
  end
end

function check.bucket(key, capacity, cost, at)
  local UNTRACKED = 0
  local refill = ARGV[at] + 0
  return check_bucket(read_bucket(key, capacity, refill, UNTRACKED), cost)
end

function check.tracked(key, capacity, cost, at)
  local refill = ARGV[at] + 0
  local share = ARGV[at + 1] + 0
  local regions = ARGV[at + 2]
  local capacity_share = tonumber(ARGV[at + 3])
  return check_bucket(read_bucket(key, capacity, refill, share, capacity_share), cost, regions)
end

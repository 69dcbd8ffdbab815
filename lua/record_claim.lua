-- Returns the mark.Claim of a change to a usage record. Follows common.lua.
local function claim(key, may_take)
  local CLAIM_TIME = 3.5e6 -- mark.ClaimTime in µs
  local NONE = 0
  local TAKEN = 1
  local RUNNING = 2

  local age = now - (finite(redis.call('HGET', key, 'C')) or 0)
  if age >= 0 and age < CLAIM_TIME then return RUNNING end
  if not may_take then return NONE end

  redis.call('HSET', key, 'C', integer(now))
  return TAKEN
end

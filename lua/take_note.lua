-- The step of take.lua for the marker of a request that charges a quota. The marker is a string, which
-- holds the request's receipt. Without one, the reply is what is left of a limit of 1, as a text.
local note = redis.pcall('GET', key)
if type(note) == 'string' then
  local wait = cost > 0 and -1 or 0
  return {0, wait, note, 0, 0, 0}, take(i + 1, next_at, fits and wait == 0, now, life)
end

local all_fit = take(i + 1, next_at, fits, now, life)
local stores = all_fit and cost > 0
if stores then
  local ttl = args[own]
  local text = args[own + 1]
  redis.call('SET', key, text, 'PX', ttl)
end

return stores and '0' or '1', all_fit

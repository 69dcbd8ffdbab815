-- Returns the fields that a check needs of a usage record, which record.lua explains.
-- A key of another type has none.
local function read_fields(key)
  return redis.pcall('HMGET', key, 'h', 's', 'r', 'o', 'k', 'a', 'x', 'n', 'w', 'j', 't', 'p', 'm', 'i', 'y', 'z')
end

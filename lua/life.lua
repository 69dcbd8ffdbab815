-- Names the life of this server, which ends with a restart or a failover: then its data may have gone back in time.
-- The name is empty where scripts cannot read INFO.
local function shard_life()
  local info = redis.pcall('INFO', 'replication')
  local at = type(info) == 'string' and info:find('master_replid:', 1, true)
  return at and info:sub(at + 14, at + 25) or ''
end

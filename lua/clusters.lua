-- Notes that a cluster uses this Redis, and lists all that do.
--
-- KEYS  the clusters' marks, a sorted set by the time in ms at which each expires
-- ARGV  the caller's mark, ttl in ms
-- Returns the marks
local now = redis.call('TIME')[1] * 1000
redis.call('ZREMRANGEBYSCORE', KEYS[1], '-inf', now)
redis.call('ZADD', KEYS[1], now + ARGV[2], ARGV[1])
redis.call('PEXPIRE', KEYS[1], ARGV[2])
return redis.call('ZRANGE', KEYS[1], 0, -1)

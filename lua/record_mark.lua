-- Notes which version of a usage record other regions or the ledger have. record.lua lists the fields.
--
-- KEYS  the record
-- ARGV  the mark (y or z), writer, changes
-- Returns 1 if the record has changed since, else 0
local mark = ARGV[1]
local sent_writer = ARGV[2]
local sent_changes = ARGV[3]

local f = redis.call('HMGET', KEYS[1], 'w', 's', 'r', mark)
local writer = f[1]
local changes = (tonumber(f[2] or '') or 0) + (tonumber(f[3] or '') or 0)
local marked = tonumber(f[4] or '') or 0

if writer == sent_writer and sent_changes + 0 > marked then
  marked = sent_changes + 0
  redis.call('HSET', KEYS[1], mark, sent_changes)
end
return writer and marked < changes and 1 or 0

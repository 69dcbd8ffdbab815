-- The arguments of a quota.Update. They follow the account of record_edit.lua.
local to_return = ARGV[5]
local synced_writer = ARGV[6]
local synced_changes = ARGV[7]
local reported_writer = ARGV[8]
local reported_changes = ARGV[9]
local sent_compared = ARGV[10] == '1'
local sent_plans = ARGV[11]
local sent_checked = ARGV[12]
local sent_included = ARGV[13]

-- From here on, ARGV has pairs of a field and its value to merge.
-- Among them, "asked", "served", "expire", "unclaim" and "unmark" are those of mark.Update.
local FIRST_PAIR = 14

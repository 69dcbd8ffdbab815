-- The arguments of a quota.Update. They follow the account of record_edit.lua.
local update = {
  returned = ARGV[5],
  synced_writer = ARGV[6],
  synced_changes = ARGV[7],
  reported_writer = ARGV[8],
  reported_changes = ARGV[9],
  compared = ARGV[10] == '1',
  plans = ARGV[11],
  checked = ARGV[12],
  included = ARGV[13],
}

-- From here on, ARGV has pairs of a field and its value to merge.
-- Among them, "asked", "served", "expire", "unclaim" and "unmark" are those of mark.Update.
local FIRST_PAIR = 14

-- For the record scripts, which scripts/lint.sh lists. A script is several files in a row
-- (see scripts.go), so each file names what it takes from earlier ones, and what it leaves to later ones.
std = 'lua51'
read_globals = {'redis', 'KEYS', 'ARGV'}

local offers = {
  common = {'now', 'discard', 'finite', 'integer'},
  life = {'shard_life'},
  home_shortcut = {'follow_shortcut'},
  routine = {
    'CREATED', 'UNCOMPARED', 'NEW_TERMS', 'OUTDATED', 'FRESH', 'SYNCED', 'COMPARED', 'CLAIM', 'QUOTA_ARGUMENTS', 'routine_flags',
    'fits_allowance',
  },
  record_claim = {'claim'},
  record = {'OVERDRAFT_PAUSE', 'end_writer', 'read_record', 'create_record', 'extend_record', 'includes_more', 'outdates'},
  record_edit = {
    'key', 'account', 'found', 'fields', 'load_fields', 'with_fields', 'set', 'get', 'raise', 'unmark',
    'is_former', 'numbers', 'raise_three', 'merge_terms', 'totals', 'save',
  },
  update_arguments = {
    'to_return', 'synced_writer', 'synced_changes', 'reported_writer', 'reported_changes',
    'sent_compared', 'sent_plans', 'sent_checked', 'sent_included', 'FIRST_PAIR',
  },
}

local follows = {
  routine = {},
  update_arguments = {},
  record = {'life', 'common'},
  record_claim = {'common'},
  record_check = {'routine', 'common', 'record', 'record_claim'},
  record_edit = {'common', 'record'},
  record_correct = {'common', 'record_edit', 'record_claim'},
  take_routine = {'life', 'routine', 'home_shortcut'},
  update = {'update_arguments', 'common', 'record', 'record_edit'},
  update_simple = {'life', 'update_arguments'},
}

for file, earlier in pairs(follows) do
  local options = {read_globals = {}, ignore = {}}
  for _, other in ipairs(earlier) do
    for _, name in ipairs(offers[other]) do table.insert(options.read_globals, name) end
  end
  for _, name in ipairs(offers[file] or {}) do table.insert(options.ignore, '211/' .. name) end -- unused here
  files[file .. '.lua'] = options
end
files['record_check.lua'].globals = {'check'}

-- Returns the flags of take.lua that mark a stored record as routine (8) and as queued (16), or 0. See report.IsRoutine.
-- changes is the region's spent + returned; synced and reported are the fields y and z of record.lua.
local function routine_flags(compared, agreed, others, void, has_terms, changes, synced, reported)
  if not (compared and agreed > 0 and others == 0 and void == 0 and has_terms) then return 0 end
  if (tonumber(synced) or 0) < changes and (tonumber(reported) or 0) < changes then return 24 end
  return 8
end

-- Returns the flags of take.lua that mark a stored record as routine (8) and as queued (16), or 0. See report.IsRoutine.
-- elsewhere is what other regions have spent, and changes the writer's spent + returned.
-- synced and reported are the fields y and z of record.lua. While both are -1, no node may have the record queued.
local function routine_flags(compared, agreed, elsewhere, void, has_terms, changes, synced, reported)
  if not (compared and agreed > 0 and elsewhere == 0 and void == 0 and has_terms) then return 0 end
  local marked = math.max(tonumber(synced) or 0, tonumber(reported) or 0)
  if marked >= 0 and marked < changes then return 24 end
  return 8
end

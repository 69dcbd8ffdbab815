-- A shortcut in front of take.lua, for one quota with known terms and a cost above 0, and no probe.
-- It admits a cost that fits the region's allowance, if the record has these terms and needs neither
-- a comparison nor a claim. That holds for routine usage, and for a node that has no other copy to ask.
-- The rules are those of record_check.lua.
--
-- KEYS, ARGV  as for take.lua
-- Returns the text "left unagreed flags spent returned writer" if it admitted the cost, since a list
-- costs Redis a tenth more time, and otherwise the reply of take.lua
do
  local args = ARGV
  local key = KEYS[1]
  local limit = args[2]
  local regions = args[4]
  local mode = args[5]
  local terms = args[8]
  local plans = args[10]
  local time = args[11]
  local included = args[12]
  local wants_claim = args[14] == '1'

  local f = read_fields(key)
  local same_terms = f[11] == terms and f[12] == plans and f[14] == included
  local void = f[7] or '0'
  local uncompared = f[8]
  local only_spender = f[4] == (f[10] or '0')
  local alone = mode ~= 'cautious' and not wants_claim

  if same_terms and only_spender and void == '0' and (alone or not uncompared) then
    -- Most counts are 0, and parsing is slow.
    local spent = tonumber(f[2])
    local returned = f[3] == '0' and 0 or tonumber(f[3])
    local former = f[4] == '0' and 0 or tonumber(f[4])
    local credit = f[5] == '0' and 0 or tonumber(f[5])
    local agreed = f[6] == '0' and 0 or tonumber(f[6])
    local checked = tonumber(f[13])
    local stored_life = f[1]
    local writer = f[9]
    local synced = f[15]
    local reported = f[16]

    local readable = writer and spent and returned and former and credit and agreed and checked
      and (spent + returned + former + credit + agreed + checked) * 0 == 0
    if readable and (uncompared or agreed > 0) then
      local cost = args[3] + 0
      local left = limit + credit + returned - former - spent
      local unagreed = former + spent - agreed
      local fits = mode == 'force' or (cost <= left and fits_allowance(cost, left, unagreed, regions))

      local life = fits and shard_life()
      if fits and (life == stored_life or life == '') then
        local flags = 0 -- a doubted record
        if not uncompared then
          flags = COMPARED + routine_flags(spent + returned, synced, reported)
        elseif uncompared == '1' then
          flags = (synced and tonumber(synced) or 0) > 0 and SYNCED or FRESH
        end

        local spent_text = ('%d'):format(spent + cost)
        if time + 0 >= checked then
          redis.call('HSET', key, 's', spent_text, 'm', time)
        else
          redis.call('HSET', key, 's', spent_text)
        end

        local balance = ('%d %d %d '):format(left - cost, unagreed + cost, flags)
        local returned_text = returned == 0 and '0' or ('%d'):format(returned)
        return balance .. spent_text .. ' ' .. returned_text .. ' ' .. writer
      end
    end
  end

  -- take.lua reads the same record next, which would add a fifth to its work.
  read_fields = function() return f end
end

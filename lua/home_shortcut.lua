-- A shortcut for a bucket of under a million tokens that can have a home, and a cost above 0. It decides at a home,
-- and admits from a part, as long as no claim is due or stands. In every other case it changes and returns nothing.
-- The rules are those of home.lua, and the arithmetic is that of bucket.lua, in billionths of a token.
-- Most checks run nothing else, so it matches and formats once, and avoids calls.
--
-- The bucket's arguments for take.lua follow ARGV[at]. The last of ARGV is the time to refill completely in ms.
-- Returns the bucket's six results of take.lua, and the stored value of a part that has no report due.
local function follow_shortcut(key, at)
  local call, args = redis.call, ARGV
  local clock = call('TIME')
  local now, cost = clock[1] * 1e6 + clock[2], args[at + 3] * 1e9
  local value = redis.pcall('GET', key)
  if value and value.err then return end -- a key of another type

  if value and value:find(' h ', 1, true) then
    local left, time, spent, strays, rest, voters, ends, life = value:match('^(%d+)%.0e%-9 (%d+) %- %- h (%d+) (%d+) ((%d+) (%d+) (%d+) 0 .*)')
    if voters ~= args[at + 9] or args[at + 10] == 'none' then return end
    local limit, rate, elapsed, lasts = args[at + 7] * 1e9, args[at + 8] * 1e9, now - time, ends - now
    if elapsed < 0 or life / 2 >= lasts or limit / rate >= lasts then return end
    left = left + elapsed * rate
    if left > limit then left = limit end
    local fits = cost <= left + 1e3
    spent = fits and spent + cost / 1e9 or spent + 0
    if spent * 1e9 >= limit and spent * 1e9 >= rate * 60e6 then return end
    local wait = fits and 0 or cost > limit + 1e3 and -1 or math.ceil((cost - left) / rate)
    left = (fits and left - cost or left) + 0.5
    left = left - left % 1
    if fits or strays ~= '0' then
      call('SET', key, ('%d.0e-9 %d - - h %d %s %s'):format(left, now, spent, strays == '0' and strays or strays - 1, rest), 'KEEPTTL')
    end
    return left, wait, 0, 0, 0, 'h 0'
  end

  local capacity, whole = args[at + 2] * 1e9, args[at + 7] * 1e9
  local left, total, unreported, paused, rest, time = capacity, whole, 0, 0, '0 0', nil
  if value then
    left, time, total, unreported, rest, paused = value:match('^(%d+)%.0e%-9 (%d+) (%d+)%.0e%-9 (%d+)%.0e%-9 p %d+ %d ((%d+) 0.*)')
    local elapsed = time and (now - time) * 1e9
    if not time or elapsed < 0 then return end
    left, total, unreported, paused = left + elapsed * args[at + 4], total + elapsed * args[at + 8], unreported + 0, paused + 0
    if left > capacity then left = capacity end
    if total > whole then total = whole end
    local spent = capacity - left
    if whole - total > spent then spent = whole - total end
    if unreported > spent then unreported = spent end
  end
  if cost > left or cost > total then return end

  local busy, report = left < capacity - 1e3, 0
  left, total = left - cost, total - cost
  if args[at + 6] ~= '0' then
    unreported = unreported + cost
    local in_all_regions = (unreported + 1e3) * args[at + 6]
    if in_all_regions >= total / 10 and in_all_regions >= whole / 100 then report, unreported = unreported, 0 end
  end
  if busy and (report > 0 or left < capacity / 2) and paused <= now and args[at + 10] == 'any' then return end
  local life = args[#args]
  -- As in write_follow, a part that has paused outlives its last check by a minute.
  if paused > 0 then life = ('%d'):format(math.max(life, (paused - now) / 1e3 + 1, 60001)) end
  -- %d truncates, and so does the reply, so adding a half rounds.
  left, total, unreported = left + 0.5, total + 0.5, unreported + 0.5
  value = (busy and '%d.0e-9 %d %d.0e-9 %d.0e-9 p %d 1 %s' or '%d.0e-9 %d %d.0e-9 %d.0e-9 p %d 0 %s'):format(left, now, total, unreported, now, rest)
  call('PSETEX', key, life, value)
  return left, 0, total, unreported, report + 0.5, 'p 0', report == 0 and value
end

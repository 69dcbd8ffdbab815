-- A shortcut for a bucket of under a million tokens that can have a home, and a cost above 0. It decides at a home,
-- and admits from a part, as long as no claim is due or stands. In every other case it changes and returns nothing.
-- The rules are those of home.lua, and the arithmetic is that of bucket.lua.
--
-- The bucket's arguments for take.lua follow ARGV[at]. Returns its six results of take.lua.
local function follow_shortcut(key, at)
  local call, args = redis.call, ARGV
  local clock = call('TIME')
  local now = clock[1] * 1e6 + clock[2]
  local cost, limit, rate = args[at + 3] + 0, args[at + 7] + 0, args[at + 8] + 0

  local value = redis.pcall('GET', key)
  local left, time, total, unreported, role, fields
  if type(value) == 'string' then
    left, time, total, unreported, role, fields = value:match('^(%d+)%.0e%-9 (%d+) (%S+) (%S+) ([ph]) (.*)$')
    if role and now < time + 0 then role = nil end
  end

  if role == 'h' and args[at + 10] ~= 'none' then
    local spent, strays, rest, voters, ends, life = fields:match('^(%d+) (%d+) ((%d+) (%d+) (%d+) 0 .*)$')
    if voters == args[at + 9] and now + life / 2 < ends + 0 and now + limit / rate < ends + 0 then
      left = left / 1e9 + (now - time) * rate
      if left > limit then left = limit end
      local fits = cost <= left + 1e-6
      spent = fits and spent + cost or spent + 0
      if spent < limit or spent < rate * 60e6 then
        local wait = fits or math.ceil((cost - left) / rate)
        left = (fits and left - cost or left) * 1e9 + 0.5
        left = left - left % 1
        if fits or strays ~= '0' then
          call('SET', key, ('%d.0e-9 %d - - h %d %d %s'):format(left, now, spent, strays == '0' and 0 or strays - 1, rest), 'KEEPTTL')
        end
        return left, fits and 0 or cost > limit + 1e-6 and -1 or wait, 0, 0, 0, 'h 0'
      end
    end
  elseif role == 'p' or not value then
    local capacity, share = args[at + 2] + 0, args[at + 5] + 0
    local whole = share > 0 and capacity / share or capacity
    local paused, rest = 0, ''
    if value then
      local refilled = (now - time) * args[at + 4]
      paused, rest = fields:match('^%d+ %d (%d+) 0(.*)$')
      left, total, unreported = math.min(capacity, left / 1e9 + refilled), tonumber(total), tonumber(unreported)
      if share == 0 then
        total, unreported = whole, 0
      elseif total and unreported and unreported >= 0 then
        total = math.min(whole, total + refilled / share)
        unreported = math.min(unreported, math.max(capacity - left, whole - total))
      else
        paused = nil
      end
    else
      left, total, unreported = capacity, whole, 0
    end

    if paused and cost <= left and cost <= total then
      local busy, report, estimate = left < capacity - 1e-6, 0, '- -'
      left, paused = left - cost, paused + 0
      if share > 0 then
        total, unreported = total - cost, unreported + cost
        if unreported + 1e-6 >= math.max(total / 10, whole / 100) / args[at + 6] then report = unreported end
        unreported = unreported - report
        estimate = ('%d.0e-9 %d.0e-9'):format(total * 1e9 + 0.5, unreported * 1e9 + 0.5)
      end
      if not (busy and paused <= now and args[at + 10] == 'any' and (report > 0 or left < capacity / 2)) then
        -- %d truncates, and so does the reply, so adding a half rounds.
        left = left * 1e9 + 0.5
        call('PSETEX', key, ('%d'):format(math.max(limit / rate, paused - now, paused > 0 and 60e6 or 0) / 1e3 + 1),
          ('%d.0e-9 %d %s p %d %d %d 0%s'):format(left, now, estimate, now, busy and 1 or 0, paused, rest))
        return left, 0, total * 1e9 + 0.5, unreported * 1e9 + 0.5, report * 1e9 + 0.5, 'p 0'
      end
    end
  end
end

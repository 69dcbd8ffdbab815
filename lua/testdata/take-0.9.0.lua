-- The general rules for a check in release 0.9.0, without their comments. They never change.
local function shard_life()
  local info = redis.pcall('INFO', 'replication')
  local at = type(info) == 'string' and info:find('master_replid:', 1, true)
  return at and info:sub(at + 14, at + 25) or ''
end
local CREATED = 1
local UNCOMPARED = 2
local NEW_TERMS = 4
local ROUTINE = 8
local QUEUED = 16
local OUTDATED = 32
local FRESH = 64
local SYNCED = 128
local COMPARED = 192
local CLAIM = 256
local QUOTA_ARGUMENTS = 11
local function fits_allowance(cost, left, unagreed, regions)
  return (unagreed + cost) * regions <= left + unagreed
end
local function routine_flags(changes, synced, reported)
  local marked = math.max(tonumber(synced) or 0, tonumber(reported) or 0)
  if marked >= 0 and marked < changes then return ROUTINE + QUEUED end
  return ROUTINE
end
local clock = redis.call('TIME')
local now = clock[1] * 1e6 + clock[2]
local function discard(key)
  redis.log(redis.LOG_WARNING, 'weir: replacing the unreadable key ' .. key)
  redis.call('UNLINK', key)
end
local function finite(text)
  local n = text and tonumber(text)
  if n and n * 0 == 0 then return n end
end
local function integer(n) return ('%d'):format(n) end
local function fraction(n)
  if n >= 1e6 or n <= -1e6 then return ('%.17e'):format(n) end
  n = n * 1e9 + 0.5
  return n - n % 1
end
local check = {}
local EPSILON = 1e-6
local MAX_TTL_MS = 1e12
local function format_bucket(b)
  local MAX_EXACT = 1e6
  local large = b.whole >= MAX_EXACT or b.left <= -MAX_EXACT or b.total <= -MAX_EXACT
    or b.unreported >= MAX_EXACT or b.unreported <= -MAX_EXACT
  if large then
    return (b.tracked and '%.17e %d %.17e %.17e' or '%.17e %d'):format(b.left, now, b.total, b.unreported)
  elseif b.tracked then
    return ('%d.0e-9 %d %d.0e-9 %d.0e-9'):format(fraction(b.left), now, fraction(b.total), fraction(b.unreported))
  end
  return ('%d.0e-9 %d'):format(fraction(b.left), now)
end
local function write_bucket(b)
  local ttl = (b.capacity - math.min(0, b.left, b.total * b.share)) / b.refill / 1e3
  redis.call('PSETEX', b.key, integer(ttl < MAX_TTL_MS and math.floor(ttl) + 1 or MAX_TTL_MS), format_bucket(b))
end
local function extend_ttl(b)
  local missing = math.max(b.capacity - b.left, (b.whole - b.total) * b.share)
  local until_full = missing / b.refill / 1e3
  if missing > 0 and redis.call('PTTL', b.key) + 1 < until_full then
    redis.call('PEXPIRE', b.key, integer(math.min(until_full + 1, MAX_TTL_MS)))
  end
end
local function refilled(tokens, time, refill, capacity)
  local elapsed = now > time and now - time or 0
  return math.min(capacity, tokens + elapsed * refill)
end
local function refill_bucket(b, tokens, time, total, unreported)
  b.left = refilled(tokens, time, b.refill, b.capacity)
  if not b.tracked then return end
  total = finite(total)
  if total then
    b.total = refilled(total, time, b.rate, b.whole)
  else
    b.total = b.left + b.whole - b.capacity
  end
  b.unreported = math.min(finite(unreported) or 0, math.max(b.capacity - b.left, b.whole - b.total))
  if b.unreported < 0 and refilled(EPSILON, time, b.rate, b.whole) == b.whole then b.unreported = 0 end
end
local function read_bucket(key, capacity, refill, share)
  local tracked = share > 0
  local whole = tracked and capacity / share or capacity
  local b = {
    key = key,
    tracked = tracked,
    share = share,
    capacity = capacity,
    refill = refill,
    left = capacity,
    whole = whole,
    rate = tracked and refill / share or refill,
    total = whole,
    unreported = 0,
  }
  local value = redis.pcall('GET', key)
  if not value then return b end
  local tokens, time, total, unreported
  if type(value) == 'string' then
    tokens, time, total, unreported = value:match('^(%S+) (%S+) ?(%S*) ?(%S*)')
    tokens = finite(tokens)
    time = finite(time)
  end
  if not (tokens and time) then
    discard(key)
    return b
  end
  refill_bucket(b, tokens, time, total, unreported)
  if now < time then write_bucket(b) end
  return b
end
local function tally(b, amount, regions, at_once)
  local REPORT_DIVISOR = 10
  local MIN_REPORT_DIVISOR = 100
  b.total = math.min(b.whole, b.total - amount)
  local unreported = b.unreported + amount
  local threshold = math.max(b.total / REPORT_DIVISOR, b.whole / MIN_REPORT_DIVISOR) / regions
  local refunds_reported = unreported - EPSILON <= -1
  if at_once or refunds_reported or math.abs(unreported) + EPSILON >= threshold then
    b.unreported = 0
    return unreported
  end
  b.unreported = unreported
  return 0
end
local function bucket_wait(b, cost)
  if cost <= 0 or cost <= b.left + EPSILON then return 0 end
  local NEVER = -1
  local MAX_WAIT = 1e15
  local wait = math.ceil((cost - b.left) / b.refill)
  if cost > b.capacity + EPSILON or wait >= MAX_WAIT then return NEVER end
  return wait
end
function check.bucket(key, capacity, cost, at)
  local ARGUMENTS = 3
  local refill = ARGV[at] + 0
  local share = ARGV[at + 1] + 0
  local regions = ARGV[at + 2]
  local b = read_bucket(key, capacity, refill, share)
  return ARGUMENTS, bucket_wait(b, cost), function(take)
    local report = 0
    if take and cost > 0 then
      b.left = b.left - cost
      if b.tracked then report = tally(b, cost, regions + 0) end
      write_bucket(b)
    else
      extend_ttl(b)
    end
    if not b.tracked then return fraction(b.left), 0, 0, 0, 0 end
    return fraction(b.left), fraction(b.total), fraction(b.unreported), fraction(report), 0
  end
end
local PART = 'p'
local HOME = 'h'
local AWAY = 'a'
local STRANDED = 's'
local MINUTE = 60e6
local CLAIM_PAUSE = MINUTE
local IDLE_AFTER = MINUTE
local function is_frozen(b) return b.role == AWAY or b.role == STRANDED end
local function sends_reports(b) return b.role == PART and b.regions > 0 end
local function full_at(b) return now + (b.whole - b.left) / b.rate end
local function may_claim(b)
  return b.role == PART and b.claims == 'any' and b.claim_until == 0 and b.paused_until <= now
end
local function renewal_due(b)
  if b.role ~= HOME or b.claim_until ~= 0 then return false end
  local budget = math.max(b.whole, b.rate * MINUTE)
  local new_voter = b.voters_now > b.voters
  local half_over = now + b.tenure / 2 >= b.ends_at
  return b.spent >= budget or new_voter or half_over or full_at(b) >= b.ends_at
end
local function count_spending(b, amount)
  if sends_reports(b) then return tally(b, amount, b.regions) end
  b.total = math.min(b.whole, math.max(b.total - amount, math.min(0, b.total)))
  return 0
end
local function set_role(b, role)
  b.role = role
  b.tracked = role == PART
  b.capacity = role == HOME and b.whole or b.part_capacity
  b.refill = role == HOME and b.rate or b.part_refill
  b.share = b.refill / b.rate
  b.left = b.capacity
  b.total = b.whole
  b.unreported = 0
end
local function become_part(b, level, pause)
  set_role(b, PART)
  level = math.min(1, level)
  b.left = level * b.capacity
  b.total = level * b.whole
  b.checked_at = 0
  b.busy = 0
  b.claim_until = 0
  b.paused_until = now + pause
  b.changed = true
end
local function end_stay(b, level, pause)
  local debt = math.max(0, -b.left)
  become_part(b, level, pause)
  b.left = b.left - debt
  b.total = b.total - debt
  b.unreported = sends_reports(b) and debt or 0
end
local function outage_of(b, region)
  local _, last = b.outages:find(' ' .. region .. '=', 1, true)
  return last and b.outages:match('^%d+', last + 1) + 0
end
local function resolve_away(b)
  local MAX_STRANDED = MINUTE
  local NOTICE_LAG = 2e6
  b.left = math.min(0, b.balance)
  b.total = refilled(b.estimate, math.max(b.estimate_at, b.frozen_at), b.rate, b.whole)
  if now >= b.ends_at then return end_stay(b, 1, 0) end
  local outage = outage_of(b, b.home)
  if not outage then return end
  local began = math.max(now - outage, b.frozen_at)
  if b.balance_at < began then
    b.balance = b.left
    b.balance_at = began
  end
  b.role = STRANDED
  b.left = refilled(b.balance, b.balance_at, b.refill, b.capacity)
  b.changed = b.balance < 0
  if now - began < MAX_STRANDED then return end
  local left = b.left
  local total = b.total
  local level = (total - math.min(0, left)) / b.whole
  end_stay(b, level, math.max(0, began + MAX_STRANDED + NOTICE_LAG - now))
  if left > 0 then b.left = math.max(left, b.left) end
  b.total = total
end
local function apply_deadlines(b, written_at)
  if now < written_at then
    b.checked_at = math.min(b.checked_at, now)
    b.paused_until = math.min(b.paused_until, now + CLAIM_PAUSE)
    b.claim_until = 0
    b.changed = true
  end
  if b.claim_until <= now then b.claim_until = 0 end
  if b.role == HOME and b.ends_at <= now then
    b.level = b.left / b.whole
    b.level_at = now
    become_part(b, b.level, 0)
  end
end
local FIELDS = {
  [PART] = {
    'checked_at', 'busy', 'paused_until', 'claim_until',
    'claim_id', 'won_id', 'level', 'level_at', 'agreed_id', 'home',
  },
  [HOME] = {'spent', 'strays', 'voters', 'ends_at', 'tenure', 'claim_until', 'claim_id', 'won_id'},
  [AWAY] = {
    'first_id', 'ends_at', 'frozen', 'estimate', 'frozen_at', 'credit_at', 'balance', 'balance_at',
    'claim_id', 'won_id', 'level', 'level_at', 'agreed_id', 'home', 'estimate_at',
  },
}
local function new_copy(key, capacity, at)
  local b = {
    key = key,
    changed = false,
    part_capacity = capacity,
    part_refill = ARGV[at] + 0,
    overdraft = ARGV[at + 1],
    regions = ARGV[at + 2] + 0,
    whole = ARGV[at + 3] + 0,
    rate = ARGV[at + 4] + 0,
    voters_now = ARGV[at + 5] + 0,
    claims = ARGV[at + 6],
    outages = ARGV[at + 7],
    claim_until = 0,
    claim_id = 0,
    won_id = 0,
    level = 1,
    level_at = 0,
    checked_at = 0,
    busy = 0,
    paused_until = 0,
    spent = 0,
    strays = 0,
    voters = 0,
    tenure = 0,
    ends_at = 0,
    home = '-',
    first_id = 0,
    agreed_id = 0,
    frozen = 0,
    frozen_at = 0,
    estimate = 0,
    estimate_at = 0,
    balance = 0,
    balance_at = 0,
    credit_at = 0,
  }
  set_role(b, PART)
  return b
end
local function read_copy(key, capacity, at)
  local b = new_copy(key, capacity, at)
  local value = redis.pcall('GET', key)
  if not value then return b end
  local words = {}
  if type(value) == 'string' then
    local count = 0
    for word in value:gmatch('%S+') do
      count = count + 1
      words[count] = word
    end
  end
  local BEFORE_FIELDS = 5
  local tokens = finite(words[1])
  local time = finite(words[2])
  local total = words[3]
  local unreported = words[4]
  local role = words[5] or ''
  if not (tokens and time) then
    discard(key)
    return b
  end
  local fields = FIELDS[role]
  if fields then
    if role ~= PART then set_role(b, role) end
    for i = 1, math.min(#words - BEFORE_FIELDS, #fields) do
      local field = fields[i]
      local text = words[BEFORE_FIELDS + i]
      if field == 'home' then
        b.home = text
      elseif text == '0' then
        b[field] = 0
      else
        b[field] = finite(text) or 0
      end
    end
  end
  if role == AWAY then
    resolve_away(b)
  else
    refill_bucket(b, tokens, time, total, unreported)
    apply_deadlines(b, time)
  end
  return b
end
local function expires_at(b)
  if b.role ~= PART then
    if b.role == HOME or b.left < 0 then return math.max(b.ends_at, full_at(b)) end
    return b.ends_at
  end
  local lowest_level = math.min(0, b.left / (b.capacity > 0 and b.capacity or b.whole), b.total / b.whole)
  local own_full_at = now + (1 - lowest_level) * b.whole / b.rate
  local level_full_at = b.level_at + (1 - b.level) * b.whole / b.rate
  local idle_at = b.paused_until > 0 and b.checked_at + IDLE_AFTER or 0
  return math.max(own_full_at, level_full_at, idle_at, b.paused_until, b.claim_until)
end
local function stored_numbers(b)
  local drained = b.claims == 'none' and b.capacity == 0 and b.left >= -EPSILON
  if not drained then return b end
  return {left = math.max(0, b.total), total = b.total, unreported = b.unreported, whole = b.whole, tracked = b.tracked}
end
local function write_copy(b)
  local PLAIN_PART_FIELDS = 4
  local MAX_INTEGER = 1e18
  local role = b.role
  local bucket
  if role == PART then
    bucket = format_bucket(stored_numbers(b))
  elseif role == HOME then
    bucket = format_bucket(stored_numbers(b)) .. ' - -'
  else
    if role == STRANDED then b.balance_at = now end
    if role == STRANDED or b.left < 0 or b.balance < 0 then b.balance = b.left end
    b.estimate = b.total
    b.estimate_at = now
    bucket = '0 ' .. integer(b.ends_at) .. ' - -'
    role = AWAY
  end
  local words = {bucket, role}
  local before_fields = #words
  local fields = FIELDS[role]
  local plain = role == PART and b.claim_id == 0 and b.agreed_id == 0
  for i = 1, plain and PLAIN_PART_FIELDS or #fields do
    local value = b[fields[i]]
    if value == 0 then
      value = '0'
    elseif fields[i] ~= 'home' then
      local is_integer = value % 1 == 0 and value < MAX_INTEGER and value > -MAX_INTEGER
      value = (is_integer and '%d' or '%.17g'):format(value)
    end
    words[before_fields + i] = value
  end
  local ttl = math.floor(math.max(0, expires_at(b) - now) / 1e3) + 1
  redis.call('PSETEX', b.key, integer(math.min(MAX_TTL_MS, ttl)), table.concat(words, ' '))
end
local function overdraws(b, cost)
  local allowed = b.overdraft == 'now' or (b.overdraft == 'stranded' and b.role == STRANDED)
  if not allowed then return false end
  local floor = (is_frozen(b) and 0 or b.capacity) - b.whole
  return cost <= math.min(b.total, b.left - floor) + EPSILON
end
local function check_part(b, cost, take)
  local CLAIM_BELOW_LEVEL = 0.5
  local used = b.capacity > 0 and b.capacity - b.left or b.whole - b.total
  local busy = used > EPSILON
  b.checked_at = now
  b.busy = busy and 1 or 0
  b.changed = true
  local report = 0
  if take then
    b.left = b.left - cost
    report = count_spending(b, cost)
  end
  local claim_due = busy and may_claim(b) and (report ~= 0 or b.left < b.capacity * CLAIM_BELOW_LEVEL)
  if claim_due or b.claim_until > 0 then
    b.unreported = b.unreported + report
    report = 0
  end
  return report, claim_due
end
local function check_home(b, cost, take)
  if take then
    b.left = b.left - cost
    b.spent = b.spent + cost
  end
  b.strays = math.max(0, b.strays - 1)
  b.voters = math.min(b.voters, b.voters_now)
  b.changed = true
  return b.claims == 'none' or renewal_due(b)
end
function check.follow(key, capacity, cost, at)
  local ARGUMENTS = 8
  local b = read_copy(key, capacity, at)
  local wait = overdraws(b, cost) and 0 or bucket_wait(b, cost)
  return ARGUMENTS, wait, function(take)
    local report = 0
    local round_due = false
    if cost > 0 and b.role == HOME then
      round_due = check_home(b, cost, take)
    elseif cost > 0 and b.role == PART then
      report, round_due = check_part(b, cost, take)
    elseif cost > 0 and take then
      b.left = b.left - cost
      b.changed = true
      count_spending(b, cost)
    end
    if b.changed then write_copy(b) end
    local state = b.role .. (round_due and ' 1' or ' 0')
    if is_frozen(b) then state = state .. ' ' .. b.home end
    return fraction(b.left), fraction(b.total), fraction(b.unreported), fraction(report), state
  end
end
local MAX_MEMBERS, SHIFT, WINDOW = 256, '\0', '\255'
local function newest(key, n)
  return tonumber(redis.call('ZRANGE', key, integer(-n), integer(-n), 'WITHSCORES')[2] or '')
end
local function keep(key, us)
  local ttl = math.floor(us / 1e3)
  if redis.call('PTTL', key) < ttl then redis.call('PEXPIRE', key, integer(ttl + 2)) end
end
local function read_set(key, window)
  local settings = redis.pcall('ZRANGEBYSCORE', key, '-inf', '(0', 'WITHSCORES', 'LIMIT', 0, 2)
  if settings.err then
    discard(key)
    return now, 0
  end
  for i = 1, #settings, 2 do settings[settings[i]] = finite(-settings[i + 1]) end
  local scored_for = settings[WINDOW]
  local lag = math.max(0, window - (scored_for or window))
  local shift = settings[SHIFT] or 0
  if scored_for and window < scored_for then
    shift = shift + scored_for - window
    redis.call('ZADD', key, integer(-window), WINDOW, integer(-shift), SHIFT)
  end
  local time = now - lag + shift
  local latest = integer(time + window)
  local too_late = redis.call('ZRANGEBYSCORE', key, '(' .. latest, '+inf', 'LIMIT', 0, MAX_MEMBERS + 1)
  if #too_late > MAX_MEMBERS then
    local last = finite(redis.call('ZRANGE', key, -1, -1, 'WITHSCORES')[2])
    if not last or last > 2 ^ 53 then
      discard(key)
      return now, 0
    end
    time = last - window
    redis.call('ZADD', key, integer(now - lag - time), SHIFT)
  else
    for _, member in ipairs(too_late) do redis.call('ZADD', key, latest, member) end
  end
  local members = redis.call('ZCOUNT', key, '(' .. integer(time), '+inf')
  if lag > 0 and members > 0 then keep(key, newest(key, 1) - time) end
  return time, members, scored_for
end
local function lock_left(key, limit, window, lock_for, time)
  local first = lock_for > 0 and limit > 0 and newest(key, limit)
  if not first or first < 0 then return 0 end
  local last = newest(key, 1)
  if last - first >= window then return 0 end
  return math.max(0, last - window + lock_for - time)
end
function check.set(key, capacity, cost, at)
  local window, member, lock_for = ARGV[at] + 0, ARGV[at + 1], ARGV[at + 2] + 0
  local time, members, scored_for = read_set(key, window)
  local ended = redis.call('ZRANGEBYSCORE', key, 0, integer(time - lock_for), 'LIMIT', 0, MAX_MEMBERS)
  if #ended > 0 then redis.call('ZREM', key, unpack(ended)) end
  local left, need, wait = capacity - members, cost, 0
  if (finite(redis.call('ZSCORE', key, member)) or 0) > time then need = 0 end
  if need > 0 and need > left + 1e-6 then
    wait = -1
    if cost <= capacity + 1e-6 then
      wait = newest(key, members + 1 - math.ceil(need - left - 1e-6)) - time
    end
  end
  local locked = lock_left(key, math.floor(capacity + 1e-6), window, lock_for, time)
  if locked > 0 then
    keep(key, locked)
    left = math.min(left, 0)
    if need > 0 and wait >= 0 then wait = math.max(wait, locked) end
  end
  return 3, wait, function(take)
    if take and cost > 0 then
      left = left - need
      redis.call('ZADD', key, integer(time + window), member)
      if not scored_for then redis.call('ZADD', key, integer(-window), WINDOW) end
      redis.call('PEXPIRE', key, integer(math.floor((window + lock_for) / 1e3) + 1))
    end
    return fraction(left), 0, 0, 0, 0
  end
end
local function read_fields(key)
  return redis.pcall('HMGET', key, 'h', 's', 'r', 'o', 'k', 'a', 'x', 'n', 'w', 'j', 't', 'p', 'm', 'i', 'y', 'z')
end
local OVERDRAFT_PAUSE = 60e6
local function end_writer(key, r, region)
  if r.spent + r.returned > 0 then
    redis.call('HSET', key, '@' .. (r.writer or region), ('%d %d'):format(r.spent, r.returned))
  end
  r.others = r.others + r.spent
  r.former = r.former + r.spent
  r.credit = r.credit + r.returned
  local writer = region .. '@' .. integer(now)
  r.writer = writer ~= r.writer and writer or region .. '@' .. integer(now + 1)
  r.ended = true
  r.spent = 0
  r.returned = 0
  r.synced = '-1'
  r.reported = '-1'
  r.compared = false
  r.doubt = r.doubt or 'restarted'
  redis.call('HSET', key, 'w', r.writer, 'h', r.life, 's', '0', 'r', '0', 'o', integer(r.others),
    'j', integer(r.former), 'k', integer(r.credit + r.void), 'y', '-1', 'z', '-1', 'n', r.doubt)
end
local function read_record(key, region)
  local f = read_fields(key)
  local life = shard_life()
  local same_life = life == '' or life == f[1]
  local spent = finite(f[2])
  local returned = finite(f[3])
  local others = finite(f[4])
  local credit = finite(f[5])
  local agreed = finite(f[6])
  local void = finite(f[7]) or 0
  local uncompared = f[8]
  if spent and returned and others and credit and agreed then
    local r = {
      stored = true,
      life = life,
      spent = spent,
      returned = returned,
      others = others,
      credit = credit - void,
      agreed = agreed,
      void = void,
      compared = not uncompared,
      doubt = uncompared ~= '1' and uncompared,
      writer = f[9],
      former = finite(f[10]) or 0,
      terms = f[11],
      plans = f[12],
      checked = finite(f[13]),
      included = f[14],
      synced = f[15],
      reported = f[16],
    }
    if not same_life then end_writer(key, r, region) end
    return r
  end
  local exists = redis.call('EXISTS', key) == 1
  local placeholder = exists and type(redis.pcall('HGET', key, 'f')) == 'string'
  if exists and not placeholder then discard(key) end
  return {
    spent = 0, returned = 0, others = 0, former = 0, credit = 0, agreed = 0,
    life = life, placeholder = placeholder, compared = placeholder and same_life,
  }
end
local function create_record(key, r, compared, account)
  local writer = account.region .. '@' .. integer(now)
  redis.call('HSET', key, 'w', writer, 'h', r.life, 's', '0', 'r', '0', 'o', '0', 'k', '0', 'a', '0',
    'c', account.customer, 't', account.terms)
  if r.placeholder then redis.call('HDEL', key, 'f') end
  if not compared then redis.call('HSET', key, 'n', '1') end
  if account.ttl ~= '' then
    redis.call('PEXPIRE', key, account.ttl)
  elseif r.placeholder then
    redis.call('PERSIST', key)
  end
  return writer
end
local function extend_record(key, ttl)
  if ttl == '' then
    redis.call('PERSIST', key)
  elseif redis.call('PTTL', key) < ttl + 0 then
    redis.call('PEXPIRE', key, ttl)
  end
end
local function includes_more(amount, stored)
  if amount == '' or amount == stored or stored == 'unlimited' then return false end
  return amount == 'unlimited' or amount + 0 >= (finite(stored) or 0)
end
local function limit_of(plans)
  local limit = (plans or ''):match('^%S* %S+ (%S+)')
  return limit == 'unlimited' and math.huge or finite(limit) or 0
end
local function outdates(plans, r)
  if not r.plans or r.spent + r.former > 0 or r.others == 0 then return false end
  local former = limit_of(r.plans)
  if r.others > former + r.credit + r.returned then former = math.huge end
  return limit_of(plans) < former
end
local function claim(key, may_take)
  local CLAIM_TIME = 3.5e6
  local NONE = 0
  local TAKEN = 1
  local RUNNING = 2
  local age = now - (finite(redis.call('HGET', key, 'C')) or 0)
  if age >= 0 and age < CLAIM_TIME then return RUNNING end
  if not may_take then return NONE end
  redis.call('HSET', key, 'C', integer(now))
  return TAKEN
end
local SYNC_DIVISOR = 100
local UNCOMPARED_DIVISOR = 100
local function try_overdraft(key, r, cost, left)
  local heard = finite(redis.call('HGET', key, 'q')) or 0
  if now - heard < OVERDRAFT_PAUSE then return false end
  local needs_sync = heard > 0 and r.spent + r.former == 0 and left - cost < math.floor(left / SYNC_DIVISOR)
  if needs_sync then redis.call('HSET', key, 'q', '0') end
  return not needs_sync
end
local function passes_alone(key, r, charge)
  local unagreed = r.spent + r.others - r.agreed
  local left = charge.limit + r.credit + r.returned - r.spent - r.others
  if fits_allowance(charge.cost, left, unagreed, charge.regions) then
    return charge.mode ~= 'cautious' or r.compared or r.spent == 0
      or (r.spent + charge.cost) * UNCOMPARED_DIVISOR <= charge.limit
  end
  return charge.mode == 'overdraft' and not r.doubt and fits_allowance(0, left, unagreed, charge.regions)
    and try_overdraft(key, r, charge.cost, left)
end
local function write_charge(key, r, charge, spends)
  if not (spends or charge.new_terms) then return end
  if not r.stored then
    r.writer = create_record(key, r, r.compared, charge)
  elseif r.terms ~= charge.terms and (charge.latest or (r.terms or ''):sub(-1) == ' ') then
    redis.call('HSET', key, 't', charge.terms)
    extend_record(key, charge.ttl)
  end
  if not spends then
    redis.call('HSET', key, 'p', charge.plans, 'm', charge.checked, 'y', '-1', 'z', '-1')
    return
  end
  r.spent = r.spent + charge.cost
  if charge.final and includes_more(charge.included, r.included) then redis.call('HSET', key, 'i', charge.included) end
  if charge.latest and charge.plans ~= r.plans then redis.call('HSET', key, 'p', charge.plans) end
  if charge.latest then
    redis.call('HSET', key, 's', integer(r.spent), 'm', charge.checked)
  else
    redis.call('HSET', key, 's', integer(r.spent))
  end
end
function check.quota(key, limit, cost, at)
  local charge = {
    limit = limit,
    cost = cost,
    regions = ARGV[at],
    mode = ARGV[at + 1],
    region = ARGV[at + 2],
    customer = ARGV[at + 3],
    terms = ARGV[at + 4],
    ttl = ARGV[at + 5],
    plans = ARGV[at + 6],
    checked = ARGV[at + 7],
    included = ARGV[at + 8],
    final = ARGV[at + 9] == '1',
    claim = ARGV[at + 10] == '1',
  }
  local mode = charge.mode
  local r = read_record(key, charge.region)
  charge.latest = mode ~= 'probe' and charge.plans ~= '' and charge.checked + 0 >= (r.checked or 0)
  charge.new_terms = charge.latest and r.stored and charge.plans ~= r.plans
  if charge.new_terms and mode == 'cautious' and outdates(charge.plans, r) then
    r.compared = false
    r.doubt = 'lowered'
    redis.call('HSET', key, 'n', r.doubt)
  end
  local room = limit + r.credit + r.returned - r.others
  local has_room = r.spent + cost <= room
  local uncompared = mode == 'cautious' and not r.compared
  local refused = mode == 'probe' or (uncompared and r.doubt)
  local fits = not refused and (cost == 0 or mode == 'force' or (has_room and passes_alone(key, r, charge)))
  local trust = 0
  if r.compared then
    trust = COMPARED
  elseif not r.doubt then
    trust = (finite(r.synced) or 0) > 0 and SYNCED or FRESH
  end
  local flags = trust
  local has_terms = charge.plans == r.plans and not includes_more(charge.included, r.included)
  local routine = has_terms and r.compared and r.agreed > 0 and r.others == r.former and r.void == 0
  local sync_has_begun = trust >= SYNCED or (trust == FRESH and r.spent > cost)
  local claims = charge.claim and has_terms and sync_has_begun and not routine
  if routine then flags = flags + routine_flags(r.spent + r.returned, r.synced, r.reported) end
  if charge.new_terms then flags = flags + NEW_TERMS end
  if uncompared then flags = flags + UNCOMPARED end
  if uncompared and has_room and r.doubt == 'lowered' then flags = flags + OUTDATED end
  return QUOTA_ARGUMENTS, fits and 0 or -1, function(take)
    local spends = take and cost > 0
    write_charge(key, r, charge, spends)
    if not r.stored and (spends or not r.compared) then flags = flags + CREATED end
    local left = room - r.spent
    local unagreed = r.spent + r.others - r.agreed
    if claims then
      local urgent = left + cost >= 0 and SYNC_DIVISOR * unagreed >= left
      flags = flags + CLAIM * claim(key, spends and not urgent)
    end
    local given
    if not fits then
      local f = redis.pcall('HMGET', key, 'g', 'v')
      given = (finite(f[1]) or 0) + (finite(f[2]) or 0)
    end
    return left, r.spent, r.returned, unagreed, flags, r.writer or '', given
  end
end
function check.note(key, _, cost, at)
  local NOTE_ARGUMENTS = 2
  local ttl = ARGV[at]
  local text = ARGV[at + 1]
  local note = redis.pcall('GET', key)
  if type(note) ~= 'string' then note = nil end
  return NOTE_ARGUMENTS, note and cost > 0 and -1 or 0, function(take)
    local stores = take and cost > 0
    if stores then redis.call('SET', key, text, 'PX', ttl) end
    return (note or stores) and 0 or 1, note or '', 0, 0, 0
  end
end
local COMMON_ARGUMENTS = 3
local RESULTS_PER_KEY = 6
local waits = {}
local finishers = {}
local fits = true
local at = 1
for i = 1, #KEYS do
  local kind = ARGV[at]
  local capacity = ARGV[at + 1] + 0
  local cost = ARGV[at + 2] + 0
  local own_arguments, wait, finish = check[kind](KEYS[i], capacity, cost, at + COMMON_ARGUMENTS)
  waits[i] = wait
  finishers[i] = finish
  fits = fits and wait == 0
  at = at + COMMON_ARGUMENTS + own_arguments
end
local result = {0, 0, 0, 0, 0, 0}
local last = RESULTS_PER_KEY * #KEYS
for i = 1, #KEYS do
  local left, third, fourth, fifth, sixth, writer, given = finishers[i](fits)
  local before = RESULTS_PER_KEY * (i - 1)
  result[before + 1] = left
  result[before + 2] = waits[i]
  result[before + 3] = third
  result[before + 4] = fourth
  result[before + 5] = fifth
  result[before + 6] = sixth
  if writer then
    last = last + 1
    result[last] = writer
  end
  if given then
    last = last + 1
    result[last] = given
  end
end
return result

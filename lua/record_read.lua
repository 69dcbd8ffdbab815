-- A usage record is a hash, see quota.Record. Field names are short because there is one per customer.
--
-- Writers
--   w      this region's writer
--   h      the life of the server in which w began
--   s, r   what w has spent and returned
--   @NAME  "spent returned" of another writer
--   ~NAME  "unwaived overflowed recovered" of any writer
--   a      agreed
--   u      voided
-- Grants and resets
--   +ID    "amount time withdrawn" of a grant
--   g, d   granted and withdrawn
--   v, l   waived and lapsed
--   e      the time of the last reset
-- Sums that spare a check the fields above
--   o      the other writers' spent
--   j      the part of o that this region's former writers have spent
--   k      granted + waived + the other writers' returned
--   x      the part of k that no longer counts
-- Terms
--   c      the customer
--   t      the terms of the account, as the latest check saw them if there is one
--   p, m   the plans and the time of the latest check
--   i      included
-- Marks
--   n      present until the record is compared: 1 for a new record, or else the doubt, restarted or lowered
--   y, z   s + r as last synced, and as last reported; -1 after other changes
--   C      when the last claim began; see package spread
--   q      when checks of other regions were last heard of
--   b      how much of o - j does not count for q, since it is old or a home has charged it for this region
--
-- A record without usage or grant is not stored. Once compared, it leaves a short-lived placeholder
-- with the fields f and h. Older versions replace that like any unreadable key, so they never add
-- usage to a key that expires early.
--
-- A record whose checks were all denied expires early too, and its t ends with a space.
-- Release 0.7.0 takes that for other terms, and so restores the expiry when it adds usage.

-- Returns the fields that a check needs, as text. A missing one is false or nil.
local function read_fields(key)
  local f = redis.pcall('HMGET', key, 'w', 'h', 's', 'r', 'a', 'o', 'j', 'k', 'x', 't', 'p', 'm', 'i', 'n', 'y', 'z')
  return {
    writer = f[1],
    life = f[2],
    spent = f[3],
    returned = f[4],
    agreed = f[5],
    others = f[6],
    former = f[7],
    credit = f[8],
    void = f[9],
    terms = f[10],
    plans = f[11],
    checked = f[12],
    included = f[13],
    uncompared = f[14],
    synced = f[15],
    reported = f[16],
  }
end

-- The beginning of every script of a rate limit: its keys, its limits, and the counters of what was charged.
--
-- KEYS of every script, all with one hash tag: the rate limit (hash), its counters (hash), `window` (sorted set: cells
--   by the time when they leave), `expiries` (sorted set: reservations by the time when their lease ends, and records
--   by the time when they are deleted), `waiters` (sorted set: calls that wait, first come first).
--
-- Fields of a rate limit: limits (JSON), created (ms), paused (1), blocked (until when, ms), warm_until (ms: grants
-- nothing before), counted_until (ms: the counters must exist until then); refused_at (ms) and refusals (in a row) of
-- the provider, blocked_reason (its answer) and next_try (ms: one call may try then); window and rate: see
-- shared/aimd; grant_gap and granted_at: see shared/waiters.
--
-- Charges are counted in cells of time, 250 ms of a minute and 1 min of a day: `<metric><span><number>:<tenant>`, with
-- metric r (requests), i (input tokens), o (output tokens) or p (requests refused with 429), span m or d, and tenant ''
-- for all. A cell leaves as a whole, 60 s (24 h) and the safety margin after its end, so that no charge leaves early.
-- Sums are kept beside them (`rm:`), so that a request reads sums and not cells, however many calls there are. Steady
-- load gets 60 s / (60 s + margin + half a cell): 0.966 of a limit with the default margin, 0.998 without one.
--
-- Tokens of a pending call are reserved (`il:`, `ol:`, with `cl:` calls) and are charged when it ends, because that is
-- when a provider counts them. When the lease of a reservation expires, its tokens are charged at that moment.
--
-- Each reservation has a record (JSON), `h:<id>`: s (state: waiting, running, lapsed, ended), at (granted, ms), r, i, o
-- (reserved), c (tokens of the answer that the provider counts when the call arrives), m and e (see
-- shared/providerLimits), t (tenant if tenants are counted), w (true: it had to wait), u (used so far), p (true: refused with 429),
-- ended (ms); while it waits a (first asked, ms) and b (true: its run has started). A call that was reported without a
-- reservation of its own has one, too, so that it counts once.
-- include redis/clock
local LIMITER, COUNTERS, WINDOW, EXPIRIES, WAITERS = KEYS[1], KEYS[2], KEYS[3], KEYS[4], KEYS[5]
local SPANS = {m = {ms = 60000, cell_ms = 250, name = 'minute'}, d = {ms = 86400000, cell_ms = 60000, name = 'day'}}
-- The longest lease, a minute, and the longest safety margin.
local KEEP_MS = 720000
-- See blockRateLimit.
local FIRST_TRY_MS, TRY_EVERY_MS = 60000, 600000

local limiter, limits = {}, nil
do
  local all = redis.call('HGETALL', LIMITER)
  for k = 1, #all, 2 do limiter[all[k]] = all[k + 1] end
  limits = limiter.limits and cjson.decode(limiter.limits)
end
local margin = limits and limits.guardMs or 0
local has_day_limits = limits and next(limits.day) ~= nil
local function state(field) return tonumber(limiter[field]) or 0 end
local function set_state(field, value)
  limiter[field] = value
  redis.call('HSET', LIMITER, field, value)
end

-- ms until the next call may start: at the end of the block, or as the one that tries.
local function blocked_ms()
  local until_ms, next_try = state('blocked'), state('next_try')
  if next_try > 0 and next_try < until_ms then until_ms = next_try end
  return math.max(0, until_ms - now_ms)
end
local function unblock()
  for _, field in ipairs({'blocked', 'blocked_reason', 'next_try', 'refusals'}) do
    if limiter[field] then redis.call('HDEL', LIMITER, field) end
    limiter[field] = nil
  end
end

local counters, changed = {}, {}
local function counter(field)
  local n = counters[field]
  if not n then
    n = tonumber(redis.call('HGET', COUNTERS, field)) or 0
    counters[field] = n
  end
  return n
end
local function add(field, n)
  if n ~= 0 then
    counters[field] = counter(field) + n
    changed[field] = true
  end
end
-- Writes the changed counters. Those that are 0 are deleted, or tenants would accumulate.
local function write()
  for field in pairs(changed) do
    if counters[field] == 0 then redis.call('HDEL', COUNTERS, field) else redis.call('HSET', COUNTERS, field, int(counters[field])) end
  end
  changed = {}
end

-- Everything is counted for all tenants together ('') and for its own tenant.
local function accounts(tenant) return tenant == '' and {''} or {'', tenant} end
local function each_cell(at, tenant, visit)
  for name, span in pairs(SPANS) do
    if name == 'm' or has_day_limits then
      local number = math.floor(at / span.cell_ms)
      for _, account in ipairs(accounts(tenant)) do
        visit(name .. int(number) .. ':' .. account, name .. ':' .. account, (number + 1) * span.cell_ms + span.ms)
      end
    end
  end
end
local function charge(at, amounts, tenant)
  each_cell(at, tenant, function(cell, sum, leaves_at)
    local is_used = false
    for metric, n in pairs(amounts) do
      if n ~= 0 then
        is_used = true
        add(metric .. cell, n)
        add(metric .. sum, n)
      end
    end
    if is_used then redis.call('ZADD', WINDOW, int(leaves_at), cell) end
  end)
end
-- Nothing is left to refund of a charge that has left the window.
local function refund(at, amounts, tenant)
  each_cell(at, tenant, function(cell, sum)
    if redis.call('ZSCORE', WINDOW, cell) then
      for metric, n in pairs(amounts) do
        add(metric .. cell, -n)
        add(metric .. sum, -n)
      end
    end
  end)
end
-- Counts the tokens of a pending call as reserved; with sign -1 no longer.
local function hold(record, sign)
  for _, account in ipairs(accounts(record.t)) do
    add('il:' .. account, sign * record.i)
    add('ol:' .. account, sign * record.o)
    add('cl:' .. account, sign)
  end
  if record.m and record.c < record.o then
    add('open:', sign)
    add('starts:', sign * (record.at - state('created')))
  end
end

local function load(id)
  local text = redis.call('HGET', COUNTERS, 'h:' .. id)
  return text and cjson.decode(text)
end
-- `expires_at`: when `collect` ends or deletes it.
local function save(id, record, expires_at)
  redis.call('HSET', COUNTERS, 'h:' .. id, cjson.encode(record))
  redis.call('ZADD', EXPIRIES, int(expires_at), id)
end
local function forget(id)
  redis.call('HDEL', COUNTERS, 'h:' .. id)
  redis.call('ZREM', EXPIRIES, id)
  redis.call('ZREM', WAITERS, id)
end
-- How long a charge of this moment counts. Ids are remembered as long after their end.
local function window_end() return now_ms + SPANS.m.ms + SPANS.m.cell_ms + margin end

-- If one of the keys is missing, charges of this moment may be lost. Then everything is deleted, and nothing is granted
-- until the provider has forgotten them, too.
local function open_counters()
  local found, counted_until = redis.call('EXISTS', COUNTERS, WINDOW, EXPIRIES), state('counted_until')
  if found ~= 3 then
    if found > 0 or counted_until > now_ms then
      redis.call('DEL', COUNTERS, WINDOW, EXPIRIES, WAITERS)
      set_state('warm_until', int(math.max(state('warm_until'), window_end())))
    end
    -- So that the keys exist while nothing is counted.
    redis.call('HSET', COUNTERS, 'x', 1)
    redis.call('ZADD', WINDOW, '+inf', 'x')
    redis.call('ZADD', EXPIRIES, '+inf', 'x')
    counted_until = 0
  end
  local needed_until = now_ms + KEEP_MS + (has_day_limits and SPANS.d.ms or 0)
  if counted_until < needed_until then
    set_state('counted_until', int(needed_until + 60000))
    for _, key in ipairs({COUNTERS, WINDOW, EXPIRIES}) do redis.call('PEXPIREAT', key, int(needed_until + 61000)) end
  end
end
-- Ends expired reservations and removes the cells that leave the window. Some hundred at most, so that the script stays
-- short: the rest counts a little longer.
local function collect()
  local expired = redis.call('ZRANGEBYSCORE', EXPIRIES, '-inf', int(now_ms), 'WITHSCORES', 'LIMIT', 0, 200)
  for k = 1, #expired, 2 do
    local id, ended = expired[k], tonumber(expired[k + 1])
    local record = load(id)
    if record and record.s == 'running' then
      hold(record, -1)
      charge(ended, {i = record.i, o = record.o}, record.t)
      record.s, record.ended = 'lapsed', ended
      save(id, record, window_end())
    else
      forget(id)
    end
  end
  for _, cell in ipairs(redis.call('ZRANGEBYSCORE', WINDOW, '-inf', int(now_ms - margin), 'LIMIT', 0, 500)) do
    local sum = string.sub(cell, 1, 1) .. string.match(cell, ':.*$')
    for _, metric in ipairs({'r', 'i', 'o', 'p'}) do
      local n = counter(metric .. cell)
      add(metric .. sum, -n)
      add(metric .. cell, -n)
    end
    redis.call('ZREM', WINDOW, cell)
  end
end
if limits then
  open_counters()
  collect()
end

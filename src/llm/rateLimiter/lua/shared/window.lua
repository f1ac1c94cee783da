-- The prelude of every rate limit script. It loads the rate limit and maintains its sliding-window counters. Timestamps
-- are Unix time in ms.
--
-- Every script has the keys of `Keys.rateLimitKeys`, and this hour's `Keys.rateLimitMinutes` as `KEY.minutes`.
--
-- Fields of `KEY.limiter`:
-- - `limits` (JSON), `created` (timestamp), `paused` (1 if paused)
-- - `owners`: see shared/owners
-- - `blocked`, `blocked_reason`, `next_try`: the end of a block, the provider's error, and the time of the next probe
-- - `refused_at`, `refusals`: the time of the provider's last rejection, and the number of consecutive rejections
-- - `warm_until`: nothing is granted before this time
-- - `counted_until`: if the counters are missing before this time, Redis has lost them
-- - `window`, `rate`: see shared/aimd
-- - `grant_gap`, `granted_at`: see shared/waiters
--
-- Usage is counted in cells. A cell covers 250 ms of the minute window, or 1 min of the day window. Its fields in
-- `KEY.counters` are named `<metric><span><number>:<tenant>`:
-- - metric: r (requests), i (input tokens), o (output tokens) or p (requests rejected with 429)
-- - span: m (minute) or d (day)
-- - tenant: '' for the total of all tenants
-- Fields without a cell number, such as `rm:`, hold the sum of all cells, so that a check need not read each cell.
--
-- After a cell ends, it is kept for a full window plus a safety margin, so usage never expires early. As a result, a
-- steady load can use only 96.6 % of a limit with the default margin, or 99.8 % with no margin. The formula is
-- 60 s / (60 s + margin + half a cell).
--
-- In-flight requests (`cl:`) hold reserved tokens (`il:`, `ol:`). The tokens are charged when the request ends, which
-- is when providers count them, or when the reservation's lease expires.
--
-- Each reservation has a JSON record in the field `h:<id>`:
-- - `s`: the state. `waiting` becomes `running` and then `ended`; `lapsed` means that the lease expired, at the time
--   `ended`
-- - `at`: the grant time
-- - `r`, `i`, `o`: the reserved amounts; `c`: the output tokens that the provider counts up front
-- - `m`, `e`: see shared/providerLimits
-- - `t`: the tenant, if per-tenant shares are enabled
-- - `u`: the usage reported so far
-- - `w`: true if the request had to wait; `p`: true if it was rejected with 429
-- - while waiting, `a`: the time of the first poll; `b`: true if its execution has already made a request
--
-- A request reported without its own reservation also gets a record, so that it is counted only once.
-- include llm/rateLimiter/limiter
local SPANS = {m = {ms = 60000, cell_ms = 250, name = 'minute'}, d = {ms = 86400000, cell_ms = 60000, name = 'day'}}
-- Minimum TTL of the counters. It covers the longest lease, the one-minute window and the largest safety margin.
local KEEP_MS = 720000
-- During a long block of the rate limit, single trial requests test whether the provider has recovered. The first trial
-- is allowed after `FIRST_TRY_MS`, and further trials every `TRY_EVERY_MS`. See blockRateLimit.lua.
local FIRST_TRY_MS, TRY_EVERY_MS = 60000, 600000

local limits = limiter.limits and cjson.decode(limiter.limits)
local margin = limits and limits.guardMs or 0
local has_day_limits = limits and next(limits.day) ~= nil

-- Returns the time in ms until a blocked rate limit allows the next request. That can be before the block ends, because
-- occasional trial requests test whether the provider has recovered.
local function blocked_ms()
  local until_ms, next_try = state('blocked'), state('next_try')
  if next_try > 0 and next_try < until_ms then until_ms = next_try end
  return math.max(0, until_ms - now_ms)
end
local function unblock() clear_state('blocked', 'blocked_reason', 'next_try', 'refusals') end

local counters, changed = {}, {}
local function counter(field)
  local n = counters[field]
  if not n then
    n = tonumber(redis.call('HGET', KEY.counters, field)) or 0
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
-- Writes the changed counters. Counters at 0 are deleted, so that fields for inactive tenants do not accumulate.
local function write()
  for field in pairs(changed) do
    if counters[field] == 0 then redis.call('HDEL', KEY.counters, field) else redis.call('HSET', KEY.counters, field, int(counters[field])) end
  end
  changed = {}
end

-- Returns the accounts to update: the total ('') and, if there is one, the tenant.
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
    if is_used then redis.call('ZADD', KEY.window, int(leaves_at), cell) end
  end)
end
-- Refunds a charge made at the time `at`, unless it has already left the window.
local function refund(at, amounts, tenant)
  each_cell(at, tenant, function(cell, sum)
    if redis.call('ZSCORE', KEY.window, cell) then
      for metric, n in pairs(amounts) do
        add(metric .. cell, -n)
        add(metric .. sum, -n)
      end
    end
  end)
end
-- Adds (`sign` = 1) or removes (`sign` = -1) an in-flight request and its reserved tokens.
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
  local text = redis.call('HGET', KEY.counters, 'h:' .. id)
  return text and cjson.decode(text)
end
-- Stores a reservation record. After `expires_at`, `collect` deletes the record or, if its request is still in flight,
-- marks it as expired (`lapsed`).
local function save(id, record, expires_at)
  redis.call('HSET', KEY.counters, 'h:' .. id, cjson.encode(record))
  redis.call('ZADD', KEY.expiries, int(expires_at), id)
end
local function forget(id)
  redis.call('HDEL', KEY.counters, 'h:' .. id)
  redis.call('ZREM', KEY.expiries, id)
  redis.call('ZREM', KEY.waiters, id)
end
-- Returns the time when the current usage will have left the one-minute window. A reservation's record is kept for that
-- long after the reservation ends, so that a repeated script call does not count the usage twice.
local function window_end() return now_ms + SPANS.m.ms + SPANS.m.cell_ms + margin end

-- Creates the counter keys and extends their TTL. If a key is unexpectedly missing, recent usage may have been lost.
-- All counters are then reset, and nothing is granted until that usage has left the provider's window.
local function open_counters()
  local found, counted_until = redis.call('EXISTS', KEY.counters, KEY.window, KEY.expiries), state('counted_until')
  if found ~= 3 then
    if found > 0 or counted_until > now_ms then
      redis.call('DEL', KEY.counters, KEY.window, KEY.expiries, KEY.waiters)
      set_state('warm_until', int(math.max(state('warm_until'), window_end())))
    end
    -- Add placeholder entries, because Redis deletes empty keys, which would look like data loss.
    redis.call('HSET', KEY.counters, 'x', 1)
    redis.call('ZADD', KEY.window, '+inf', 'x')
    redis.call('ZADD', KEY.expiries, '+inf', 'x')
    counted_until = 0
  end
  local needed_until = now_ms + KEEP_MS + (has_day_limits and SPANS.d.ms or 0)
  if counted_until < needed_until then
    set_state('counted_until', int(needed_until + 60000))
    for _, key in ipairs({KEY.counters, KEY.window, KEY.expiries}) do redis.call('PEXPIREAT', key, int(needed_until + 61000)) end
  end
end
-- Ends expired reservations and removes usage that has left the sliding window. To keep the script fast, each call
-- handles at most a few hundred entries. The rest count against the limit until a later call.
local function collect()
  local expired = redis.call('ZRANGEBYSCORE', KEY.expiries, '-inf', int(now_ms), 'WITHSCORES', 'LIMIT', 0, 200)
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
  for _, cell in ipairs(redis.call('ZRANGEBYSCORE', KEY.window, '-inf', int(now_ms - margin), 'LIMIT', 0, 500)) do
    local sum = string.sub(cell, 1, 1) .. string.match(cell, ':.*$')
    for _, metric in ipairs({'r', 'i', 'o', 'p'}) do
      local n = counter(metric .. cell)
      add(metric .. sum, -n)
      add(metric .. cell, -n)
    end
    redis.call('ZREM', KEY.window, cell)
  end
end
if limits then
  open_counters()
  collect()
end

-- Reserves capacity in one rate limit for a batch of LLM requests. Each reservation is all or nothing: every constraint
-- is checked before anything is charged. Repeating a granted ID returns the same reply without charging again.
--
-- Waiting requests are granted in FIFO order, except that executions that have already made a request go first.
-- Capacity is held back for a waiter as long as it keeps polling. Requests waiting for a daily limit or a tenant's
-- share stay out of the wait queue, because their long waits would hold up the rest.
--
-- KEY.learned: per request, its response length histogram (see shared/estimate.lua), or `KEY.limiter` as a placeholder.
-- ARG.asks: the requests. `askSchema` in domain/rateLimits.ts describes their fields.
-- ARG.declared: the limits of the model nodes that have made a request since the last call. See shared/owners.lua.
-- Reply: for each of `declared`, the result of `declare` or 0; then for each request, one of these lists.
--
-- | reply | meaning |
-- |---|---|
-- | granted requests input output waited (0 or 1) | the capacity is reserved |
-- | wait constraint ms poll_ms | no capacity yet; the constraint `line` means that only earlier waiters are in the way |
-- | oversized constraint limit asked | the request can never be granted |
-- | blocked ms reason | the provider has rejected a request; `reason` is set for blocks longer than a minute |
-- | warming_up ms | Redis may have lost recent usage |
-- | paused | an operator has paused the rate limit |
-- | unknown | the rate limit does not exist |
-- include llm/rateLimiter/owners
local since = {}
for k, it in ipairs(ARG.declared) do since[k] = limiter.limits and declare(it.limits, it.owner) or 0 end
-- include llm/rateLimiter/window
-- include llm/rateLimiter/providerLimits
-- include llm/rateLimiter/aimd
-- include llm/rateLimiter/estimate
-- include llm/rateLimiter/waiters
-- include llm/rateLimiter/rateLimitCounts
local METRICS_OF = {requests = {'r'}, input = {'i'}, output = {'o'}, total = {'i', 'o'}}
local function sum_of(n, metrics)
  local sum = 0
  for _, metric in ipairs(metrics) do sum = sum + n[metric] end
  return sum
end
-- Returns the usage charged in the window plus the tokens reserved by in-flight requests.
local function used_by(account, metrics, span)
  local used = 0
  for _, metric in ipairs(metrics) do
    used = used + counter(metric .. span .. ':' .. account)
    if metric ~= 'r' then used = used + counter(metric .. 'l:' .. account) end
  end
  return used
end
-- Returns the ms until `missing` units of usage have left the sliding window. In-flight reservations are ignored,
-- because their end is unknown.
local function until_left(account, metrics, span, missing)
  local from, last = 0, now_ms + 1000
  while from < 2048 do
    local page = redis.call('ZRANGE', KEY.window, from, from + 31, 'WITHSCORES')
    for k = 1, #page, 2 do
      local cell = page[k]
      if string.sub(cell, 1, 1) == span and string.match(cell, ':(.*)$') == account then
        last = tonumber(page[k + 1]) + margin
        for _, metric in ipairs(metrics) do missing = missing - counter(metric .. cell) end
        if missing <= 0 then return last - now_ms end
      end
    end
    if #page < 64 then break end
    from = from + 32
  end
  return math.max(1000, last - now_ms)
end

-- Calls `visit(constraint, limit, metrics, span, mirrored)` for each per-minute and daily limit, and returns the first
-- truthy result. `mirrored` is the limit's name if it is tracked from the provider's headers (see
-- shared/providerLimits.lua).
local function each_limit(visit)
  for span, it in pairs(SPANS) do
    for _, name in ipairs({'requests', 'input', 'output', 'total'}) do
      local mirrored = span == 'm' and mirrored_limit(name)
      local limit = mirrored or limits[it.name][name]
      local found = limit and visit(name .. '_' .. it.name, limit, METRICS_OF[name], span, mirrored and name)
      if found then return found end
    end
  end
end

local function oversized(n, max_share)
  return each_limit(function(constraint, limit, metrics, _, mirrored)
    local requested = mirrored and price(mirrored, n) or sum_of(n, metrics)
    if requested > limit * max_share then return {'oversized', constraint, int(limit * max_share), int(requested)} end
  end)
end

-- Returns the limits that keep a request from starting now. `n` is the capacity that it needs, and `before` is the
-- capacity needed by the requests queued ahead of it. Each entry has:
-- - `name`: the limit's name
-- - `ms`: the estimated wait
-- - `is_own`: true if the request would have to wait even at the head of the queue
local function obstacles(n, before, tenant)
  local found = {}
  local function check(name, limit, used, own, others, wait_ms)
    local missing = used + own + others - limit
    if missing <= 0 then return end
    -- `missing` is the amount by which the limit would be exceeded. Within one window, only the current usage (`used`)
    -- can expire. Any remainder takes extra windows (`rounds`), and each of those frees `limit` units.
    local rounds = math.ceil(math.max(0, missing - used) / limit)
    local ms = wait_ms(missing - rounds * limit) + rounds * (SPANS.m.ms + margin)
    found[#found + 1] = {name = name, ms = ms, is_own = used + own > limit}
  end
  each_limit(function(constraint, limit, metrics, span, mirrored)
    local own = sum_of(n, metrics)
    local function wait_of(account) return function(missing) return until_left(account, metrics, span, missing) end end
    if mirrored then
      local free, price_of_own = available(mirrored, n), price(mirrored, n)
      local missing = price_of_own + price(mirrored, before) - free
      if missing > 0 then
        found[#found + 1] = {name = constraint, ms = until_refilled(mirrored, missing), is_own = price_of_own > free}
      end
    end
    -- The copy of a provider's counter refills continuously, which a sliding window does not.
    if not mirrored or provider.limits[mirrored].slides then
      check(constraint, limit, used_by('', metrics, span), own, sum_of(before, metrics), wait_of(''))
    end
    if span == 'm' and tenant ~= '' then
      local used = used_by(tenant, metrics, span)
      if used > 0 then check('tenant_share', limit * limits.tenantShare, used, own, 0, wait_of(tenant)) end
    end
  end)
  local function soon() return 250 * (before.calls + 1) end
  if limits.calls then
    check('calls', limits.calls, counter('cl:'), 1, before.calls, soon)
    local used = counter('cl:' .. tenant)
    if tenant ~= '' and used > 0 then check('tenant_share', limits.calls * limits.tenantShare, used, 1, 0, soon) end
  end
  local calls, requests = max_calls(), max_requests()
  if calls then check('adaptive', math.floor(calls), counter('cl:'), 1, before.calls, soon) end
  if requests then
    check('adaptive', math.floor(requests), accepted_requests(), n.r, before.r, function(missing)
      return until_left('', {'r'}, 'm', missing)
    end)
  end
  return found
end

local function grant(id, n, tenant, lease_ms, has_waited)
  charge(now_ms, {r = n.r}, tenant)
  local record = {s = 'running', at = now_ms, r = n.r, i = n.i, o = n.o, c = n.c, t = tenant, w = has_waited}
  take(record)
  hold(record, 1)
  if not limiter.answered and not limiter.first_at then set_state('first_at', int(now_ms)) end
  stop_waiting(id)
  if has_waited then measure_gap() end
  save(id, record, now_ms + lease_ms)
  if state('blocked') > now_ms then set_state('next_try', int(now_ms + TRY_EVERY_MS)) end
  count('granted')
  count('reserved:i', n.i)
  count('reserved:o', n.o)
  return {'granted', int(n.r), int(n.i), int(n.o), has_waited and '1' or '0'}
end

local function reserve(ask, learned)
  local id, tenant = ask.id, limits.tenantShare < 1 and ask.tenant or ''
  local n = {r = ask.requests, i = ask.input, o = ask.output, c = ask.outputOnArrival}
  if not limits.strict and learned ~= KEY.limiter then n.o = math.min(n.o, usual(learned) or n.o) end
  local record = load(id)
  if record and record.s ~= 'waiting' then
    return {'granted', int(record.r), int(record.i), int(record.o), record.w and '1' or '0'}
  end
  local never = oversized(n, ask.most)
  if never then return never end
  if limiter.paused then return {'paused'} end
  if state('warm_until') > now_ms then return {'warming_up', int(state('warm_until') - now_ms)} end
  if blocked_ms() > 0 then return {'blocked', int(blocked_ms()), state('next_try') > 0 and limiter.blocked_reason or ''} end
  local position = position_of(id, ask.begun, record)
  local found = obstacles(n, position.before, tenant)
  if #found == 0 then return grant(id, n, tenant, ask.leaseMs, record and true or false) end
  -- The reply contains the longest wait and the name of one limit. Of the limits that would block this request even at
  -- the head of the queue, name the one with the longest wait. If there is no such limit, the name is `line`: the
  -- request is only waiting its turn.
  local name, ms, own_ms = 'line', 1, -1
  -- `is_exact` says whether the wait time is known precisely. `joins_queue` says whether this request enters the wait
  -- queue. A request that waits for a daily limit or its tenant's share stays out, so that it does not hold up others.
  local is_exact, joins_queue = true, true
  for _, obstacle in ipairs(found) do
    ms = math.max(ms, obstacle.ms)
    if obstacle.is_own and obstacle.ms > own_ms then name, own_ms = obstacle.name, obstacle.ms end
    if obstacle.name ~= 'requests_minute' then is_exact = false end
    if obstacle.name == 'tenant_share' or string.sub(obstacle.name, -4) == '_day' then joins_queue = false end
  end
  local poll_ms = poll_interval_ms(ms, position.rank, is_exact)
  if joins_queue then enqueue_waiter(id, position, n, poll_ms, ask.behind) else stop_waiting(id) end
  if not record then count('waits:' .. name) end
  return {'wait', name, int(math.ceil(ms)), int(poll_ms)}
end

local replies = {}
for k, ask in ipairs(ARG.asks) do replies[k] = limits and reserve(ask, KEY.learned[k]) or {'unknown'} end
write()
write_provider()
write_counts()
return {since, replies}

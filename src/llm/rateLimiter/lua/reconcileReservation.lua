-- Ends the reservation of a request that was sent, and charges its actual usage at the current time, whether it is
-- above or below the reserved amount. If the reservation had expired, the amount charged at expiry is refunded.
-- Idempotent.
--
-- KEY.learned: the response length histogram (see shared/estimate.lua), or `KEY.limiter` as a placeholder.
-- ARG.requests, ARG.input, ARG.output: the actual usage; nil means the reserved amount.
-- ARG.reportedLimits: the limits reported in the response headers, as JSON.
-- Reply, one of:
-- - `ended`
-- - `already`: the reservation had already ended
-- - `unknown`: the reservation was not found, but the usage was charged
-- - `none`: the rate limit does not exist
-- include llm/rateLimiter/window
-- include llm/rateLimiter/providerLimits
-- include llm/rateLimiter/aimd
-- include llm/rateLimiter/estimate
-- include llm/rateLimiter/rateLimitCounts
local function count_usage(used, tenant)
  count('calls')
  for _, metric in ipairs({'i', 'o'}) do count('used:' .. metric, used[metric]) end
  if tenant == '' then return end
  local name = tenant_name(tenant)
  count('tenant:' .. name .. ':calls')
  for _, metric in ipairs({'i', 'o'}) do count('tenant:' .. name .. ':' .. metric, used[metric]) end
end

-- Ends the reservation and charges its usage. An amount missing from `used` is taken from earlier reports
-- (`reportUsage.lua`), or else from the reservation. `tenant` is '' unless per-tenant shares are enabled.
--
-- Returns the reply, the time when the reservation was granted, and the usage to add to the metrics.
--
-- If a request failed and its usage is unknown, the rate limit is charged the reserved amount to be safe, but the
-- metrics get 0. The exception is a reservation for a whole task (ID prefix `task-`): the metrics get the full amount,
-- because the task may have made requests before it failed.
local function reconcile(id, tenant, used, result)
  local record = load(id)
  if record and record.s == 'ended' then return 'already' end
  local is_known = record and record.s ~= 'waiting'
  local reserved = record
  if is_known then
    tenant = record.t
    if record.s == 'running' then hold(record, -1) else refund(record.ended, {i = record.i, o = record.o}, tenant) end
    if ARG.reportedLimits and not limits.strict then correct(record, cjson.decode(ARG.reportedLimits), result == 'refused') end
    if provider and (provider.counts ~= 'kept' or result == 'refused') then
      settle(record, {r = used.r or record.r, i = used.i or record.i, c = used.o or record.c})
    end
    if result == 'good' and used.o then learn_length(used.o, now_ms - record.at) end
  else
    -- Redis has lost the reservation, so assume that it reserved 0 requests. This is safe because a rate limit pauses
    -- after a data loss, until the provider has stopped counting the earlier requests.
    forget(id)
    reserved = {r = 0, i = 0, o = 0, at = now_ms, t = tenant}
  end
  local reported = record and record.u or {}
  local is_unknown = result == 'failed' and string.sub(id, 1, 5) ~= 'task-'
  local shown = is_unknown and {i = used.i or reported.i or 0, o = used.o or reported.o or 0} or used
  used.r = used.r or reported.r or reserved.r
  used.i = used.i or reported.i or ARG.reservedInput
  used.o = used.o or reported.o or ARG.reservedOutput
  if used.r < reserved.r then refund(reserved.at, {r = reserved.r - used.r}, tenant) end
  charge(now_ms, {r = math.max(0, used.r - reserved.r), i = used.i, o = used.o}, tenant)
  reserved.s = 'ended'
  save(id, reserved, window_end())
  if not is_known then return 'unknown', nil, shown end
  for _, metric in ipairs({'i', 'o'}) do
    local difference = used[metric] - reserved[metric]
    count((difference < 0 and 'below:' or 'above:') .. metric, math.abs(difference))
  end
  return 'ended', reserved.at, shown
end

if not limits then return 'none' end
local used = {r = ARG.requests, i = ARG.input, o = ARG.output}
local reply, granted_at, shown = reconcile(ARG.id, limits.tenantShare < 1 and ARG.tenant or '', used, ARG.result)
if reply ~= 'already' then count_usage(shown, ARG.tenant) end
if ARG.result == 'good' and reply == 'ended' then
  if not limiter.answered then set_state('answered', 1) end
  increase()
  if granted_at > state('refused_at') then unblock() end
  if KEY.learned ~= KEY.limiter and ARG.output then learn(KEY.learned, ARG.output) end
end
write()
write_provider()
write_counts()
return reply

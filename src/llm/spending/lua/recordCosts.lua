-- Records an LLM request's usage and cost under the day on which it started, and removes its budget reservation and its
-- in-flight entry.
--
-- KEY.periods: the day, then the month.
-- KEY.marker, ARG.step: see `may_apply`.
-- ARG.keepMs: the TTL of the day's budgets and tasks. ARG.historyMs: the TTL of its other keys.
-- ARG.dayPrefixes, ARG.totalPrefixes: the prefixes of the fields to update in `KEY.usage` and in `KEY.totals`.
-- ARG.charged: what counts against budgets. Unlike `ARG.cost`, it includes `PaidCall.assumed`.
-- ARG.tasks: each task's total cost so far.
-- Reply: 1 if another process may have recorded the request's estimated cost, else 0.
-- include llm/spending/runningCosts
-- include llm/spending/usageFields
-- include llm/spending/inFlight
-- include llm/spending/estimateOnce
local MAX_TASKS = 1000
local day, month = unpack(KEY.periods)

if ARG.reservation then
  for _, period in ipairs(KEY.periods) do end_running(period.running, period.sums, ARG.reservation) end
end
local was_abandoned = end_tracking(ARG.request)
if not may_apply(KEY.marker, ARG.step) then return was_abandoned end

local function add(key, prefixes)
  for _, prefix in ipairs(prefixes) do
    for _, used in ipairs(ARG.usage) do add_usage('HINCRBY', key, prefix .. used.name, used.amount) end
  end
end
add(KEY.usage, ARG.dayPrefixes)
add(KEY.totals, ARG.totalPrefixes)
-- `revoke` subtracts an estimated cost from the daily totals only, so they stop matching the all-time totals. Count
-- each `revoke`, so that `surveyDays.lua` does not mistake the difference for expired data.
if ARG.step == 'revoke' then redis.call('HINCRBY', KEY.totals, 'revoked', 1) end
for _, name in ipairs(ARG.budgets) do
  local spent, limit = redis.call('ZINCRBY', day.budgets, ARG.charged, name), tonumber(redis.call('HGET', day.limits, name) or 0)
  if limit > 0 then redis.call('ZADD', day.shares, spent / limit, name) end
  -- The monthly spend stored here is only for alerts and the dashboard. `reserveBudgets.lua` sums the days instead.
  local month_limit = tonumber(redis.call('HGET', month.limits, name) or 0)
  if month_limit > 0 then redis.call('ZADD', month.shares, redis.call('ZINCRBY', month.budgets, ARG.charged, name) / month_limit, name) end
end
if ARG.tenant then
  redis.call('ZINCRBY', KEY.tenants, ARG.cost, ARG.tenant)
  local inexact = {unpriced = KEY.unpricedTenants, estimated = KEY.estimatedTenants}
  for _, used in ipairs(ARG.usage) do
    local key = used.amount ~= '0' and inexact[used.name]
    if key and tonumber(redis.call('ZINCRBY', key, used.amount, ARG.tenant)) == 0 then redis.call('ZREM', key, ARG.tenant) end
  end
end
redis.call('ZADD', KEY.timeZones, int(now_ms), ARG.timeZone)
for _, task in ipairs(ARG.tasks) do redis.call('ZADD', KEY.tasks, task.cost, task.name) end
if #ARG.tasks > 0 then redis.call('ZREMRANGEBYRANK', KEY.tasks, 0, -MAX_TASKS - 1) end
redis.call('HSET', KEY.usage, ARG.workflowField, ARG.workflowName)
for _, key in ipairs({KEY.tasks, day.budgets, day.shares, KEY.timeZones}) do redis.call('PEXPIRE', key, ARG.keepMs) end
for _, key in ipairs({KEY.usage, KEY.tenants, KEY.unpricedTenants, KEY.estimatedTenants}) do redis.call('PEXPIRE', key, ARG.historyMs) end
return was_abandoned

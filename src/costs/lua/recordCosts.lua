-- Records an LLM request's usage and cost under the day on which it started, and removes its budget reservation and its
-- in-flight entry.
--
-- KEYS:
-- - the day's `usage`, `tenants`, `unpricedTenants`, `estimatedTenants` and `tasks` (`Keys.costs`)
-- - `budgets`, `limits`, `shares`, `running` and `sums`, first for the day and then for the month
-- - `Keys.costTotals` (for metrics), `Keys.costTimeZones`, `Keys.inFlightRequests` and `Keys.costEstimate`
-- ARGV:
-- - TTL of the day's budgets and tasks, then TTL of its other keys, in ms
-- - reservation ID and request ID; either may be ''
-- - the step for `may_apply`: `book`, `revoke` or ''
-- - cost, tenant (or '') and time zone
-- The remaining ARGV are six lists, each preceded by its length:
-- - the usage, as pairs of field and amount
-- - field prefixes to update in the day's usage hash
-- - field prefixes to update in the totals
-- - budget names
-- - tasks, as pairs of total cost so far and name
-- - strings to store in the usage hash, as pairs of field and value
-- Reply: 1 if another process may have recorded the request's estimated cost, else 0.
-- include costs/runningCosts
-- include costs/usageFields
-- include costs/inFlight
-- include costs/estimateOnce
local USAGE, TENANTS, UNPRICED, ESTIMATED, TASKS, BUDGETS, LIMITS, SHARES, RUNNING, SUMS, MONTH_BUDGETS, MONTH_LIMITS,
  MONTH_SHARES, MONTH_RUNNING, MONTH_SUMS, TOTALS, TIME_ZONES, IN_FLIGHT, ESTIMATES, ONCE = unpack(KEYS)
local keep_ms, history_ms, reservation, request, step, cost, tenant, time_zone = unpack(ARGV)
local MAX_TASKS = 1000
local at = 9
local function list()
  local from = at + 1
  at = from + tonumber(ARGV[at])
  return {unpack(ARGV, from, at - 1)}
end

if reservation ~= '' then
  end_running(RUNNING, SUMS, reservation)
  end_running(MONTH_RUNNING, MONTH_SUMS, reservation)
end
local was_abandoned = end_tracking(IN_FLIGHT, ESTIMATES, request)
if not may_apply(ONCE, step) then return was_abandoned end

local used = list()
local function add(key, prefixes)
  for _, prefix in ipairs(prefixes) do
    for k = 1, #used, 2 do add_usage('HINCRBY', key, prefix .. used[k], used[k + 1]) end
  end
end
add(USAGE, list())
add(TOTALS, list())
-- `revoke` subtracts an estimated cost from the daily totals only, so they stop matching the all-time totals. Count
-- each `revoke`, so that `surveyDays.lua` does not mistake the difference for expired data.
if step == 'revoke' then redis.call('HINCRBY', TOTALS, 'revoked', 1) end
for _, name in ipairs(list()) do
  local spent, limit = redis.call('ZINCRBY', BUDGETS, cost, name), tonumber(redis.call('HGET', LIMITS, name) or 0)
  if limit > 0 then redis.call('ZADD', SHARES, spent / limit, name) end
  -- The monthly spend stored here is only for alerts and the dashboard. `reserveBudgets.lua` sums the days instead.
  local month_limit = tonumber(redis.call('HGET', MONTH_LIMITS, name) or 0)
  if month_limit > 0 then redis.call('ZADD', MONTH_SHARES, redis.call('ZINCRBY', MONTH_BUDGETS, cost, name) / month_limit, name) end
end
if tenant ~= '' then
  redis.call('ZINCRBY', TENANTS, cost, tenant)
  local inexact = {unpriced = UNPRICED, estimated = ESTIMATED}
  for k = 1, #used, 2 do
    local key = used[k + 1] ~= '0' and inexact[used[k]]
    if key and tonumber(redis.call('ZINCRBY', key, used[k + 1], tenant)) == 0 then redis.call('ZREM', key, tenant) end
  end
end
redis.call('ZADD', TIME_ZONES, int(now_ms), time_zone)
local tasks = list()
if #tasks > 0 then
  redis.call('ZADD', TASKS, unpack(tasks))
  redis.call('ZREMRANGEBYRANK', TASKS, 0, -MAX_TASKS - 1)
end
local texts = list()
if #texts > 0 then redis.call('HSET', USAGE, unpack(texts)) end
for _, key in ipairs({TASKS, BUDGETS, SHARES, TIME_ZONES}) do redis.call('PEXPIRE', key, keep_ms) end
for _, key in ipairs({USAGE, TENANTS, UNPRICED, ESTIMATED}) do redis.call('PEXPIRE', key, history_ms) end
return was_abandoned

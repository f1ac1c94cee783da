-- Reserves an LLM request's estimated `cost` in all of its budgets, or in none.
--
-- `required` is the minimum that each budget must have left. If a budget has less, the request is rejected. If a budget
-- meets that minimum but has no room for `cost`, the request waits for other reservations to end. Once there are no
-- other reservations, the request runs even if `cost` does not fit.
--
-- A reservation expires unless it is renewed. To renew it, repeat the call; the budgets may be omitted.
-- `recordCosts.lua` and `endReservation.lua` remove reservations.
--
-- KEY.days: if any budget is monthly, the `budgets` key of every day of the month.
-- ARG.leaseMs: the TTL of the reservation. ARG.keepMs: the TTL of the periods' keys.
-- ARG.dayEndsAt, ARG.monthEndsAt: Unix time in ms.
-- ARG.budgets: a task or swarm budget has `spent`, the amount already spent, and its `period` is ignored.
--   `reservedName` is the name, escaped as in reservation IDs.
-- Reply, one of:
-- - {'reserved'}
-- - {'wait', index of a budget that has no room (from 0), amount spent}
-- - {'abandoned'}: the caller must first record the estimated costs of abandoned requests
-- - {'used_up', index of the budget (from 0), amount spent}
-- include llm/spending/runningCosts
local periods = {
  day = {budgets = KEY.budgets, limits = KEY.limits, running = KEY.running, refused = KEY.refused, sums = KEY.sums,
    shares = KEY.shares, ends = KEY.ends, ends_at = ARG.dayEndsAt},
  month = {budgets = KEY.monthBudgets, limits = KEY.monthLimits, running = KEY.monthRunning, refused = KEY.monthRefused,
    sums = KEY.monthSums, shares = KEY.monthShares, ends = KEY.monthEnds, ends_at = ARG.monthEndsAt},
}

-- Stores the reservation under both the current day and the current month. Monthly and per-task budgets need the
-- month's entry, because the request may still be running after midnight.
local function reserve()
  for _, period in pairs(periods) do
    if redis.call('ZADD', period.running, int(now_ms + ARG.leaseMs), ARG.reservation) == 1 then add_running(period.sums, ARG.reservation, 1) end
    extend_ttl(period.running, ARG.leaseMs)
  end
  return {'reserved'}
end

-- Returns a budget's spend in a period. A month is summed from its days, because earlier releases record only daily
-- spend.
-- @compat 1.1.0 data
local function spent_in(period, name)
  if period == periods.day then return tonumber(redis.call('ZSCORE', period.budgets, name) or 0) end
  local spent = 0
  for _, day in ipairs(KEY.days) do spent = spent + tonumber(redis.call('ZSCORE', day, name) or 0) end
  redis.call('ZADD', period.budgets, int(spent), name)
  extend_ttl(period.budgets, ARG.keepMs)
  return spent
end

-- Stores a budget's limit, period end and used fraction for alerts and the dashboard to read.
local function publish_limit(period, name, limit, spent)
  redis.call('HSET', period.limits, name, int(limit))
  redis.call('HSET', period.ends, name, period.ends_at)
  redis.call('ZADD', period.shares, limit > 0 and spent / limit or 1, name)
  for _, key in ipairs({period.limits, period.ends, period.shares}) do extend_ttl(key, ARG.keepMs) end
end

local function reserved_in(period, name) return tonumber(redis.call('HGET', period.sums, 'of:' .. name) or 0) end

if #ARG.budgets == 0 or redis.call('ZSCORE', periods.day.running, ARG.reservation) then return reserve() end
if redis.call('ZCOUNT', KEY.inFlight, '-inf', int(now_ms)) > 0 then return {'abandoned'} end
for _, period in pairs(periods) do refresh_running(period.running, period.sums) end

if ARG.workflowId and ARG.workflowName then
  local is_new = redis.call('HSETNX', KEY.usage, 'workflow\n' .. ARG.workflowId .. '\nname', ARG.workflowName) == 1
  if is_new then extend_ttl(KEY.usage, ARG.keepMs) end
end

local wait
for k, budget in ipairs(ARG.budgets) do
  local name, limit, period = budget.name, budget.limit, not budget.spent and periods[budget.period]
  local spent = budget.spent or spent_in(period, name)
  if period then publish_limit(period, name, limit, spent) end
  if spent + ARG.required > limit then
    if period then
      redis.call('HSET', period.refused, name, int(limit))
      extend_ttl(period.refused, ARG.keepMs)
    end
    return {'used_up', int(k - 1), int(spent)}
  end
  local reserved = reserved_in(period or periods.month, budget.reservedName)
  if reserved > 0 and spent + reserved + ARG.cost > limit then wait = wait or {'wait', int(k - 1), int(spent)} end
end
return wait or reserve()

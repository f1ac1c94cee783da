-- Reserves an LLM request's estimated `cost` in all of its budgets, or in none.
--
-- `required` is the minimum that each budget must have left. If a budget has less, the request is rejected. If a budget
-- meets that minimum but has no room for `cost`, the request waits for other reservations to end. Once there are no
-- other reservations, the request runs even if `cost` does not fit.
--
-- A reservation expires unless it is renewed. To renew it, repeat the call; the budgets may be omitted.
-- `recordCosts.lua` and `endReservation.lua` remove reservations.
--
-- KEYS:
-- - `budgets`, `limits`, `running`, `refused`, `sums`, `shares` and `ends` (`Keys.costs`) for the day, then for the
--   month
-- - the sorted set of in-flight request IDs
-- - if any budget is monthly, the `budgets` key of every day of the month
-- ARGV:
-- - reservation ID, `cost` and `required`
-- - TTL of the reservation, then TTL of the period's keys, in ms
-- - end of the day, then end of the month, as Unix time in ms
-- - four values per budget:
--   1. its name
--   2. its limit
--   3. `day` or `month`; for a task or swarm budget, the amount already spent
--   4. its name, escaped as in reservation IDs
-- Reply, one of:
-- - {'reserved'}
-- - {'wait'}
-- - {'abandoned'}: the caller must first record the estimated costs of abandoned requests
-- - {'used_up', index of the budget, amount spent}
-- include costs/runningCosts
local function period_at(at, ends_at)
  local budgets, limits, running, refused, sums, shares, ends = unpack(KEYS, at, at + 6)
  return {budgets = budgets, limits = limits, running = running, refused = refused, sums = sums, shares = shares, ends = ends,
    ends_at = ends_at}
end
local periods = {day = period_at(1, ARGV[6]), month = period_at(8, ARGV[7])}
local IN_FLIGHT, FIRST_DAY, FIRST_BUDGET = KEYS[15], 16, 8
local reservation, cost, required = ARGV[1], tonumber(ARGV[2]), tonumber(ARGV[3])
local lease_ms, keep_ms = tonumber(ARGV[4]), ARGV[5]

-- Stores the reservation under both the current day and the current month. Monthly and per-task budgets need the
-- month's entry, because the request may still be running after midnight.
local function reserve()
  for _, period in pairs(periods) do
    if redis.call('ZADD', period.running, int(now_ms + lease_ms), reservation) == 1 then add_running(period.sums, reservation, 1) end
    extend_ttl(period.running, lease_ms)
  end
  return {'reserved'}
end

-- Returns a budget's spend in a period. A month is summed from its days, because earlier releases record only daily
-- spend.
local function spent_in(period, name)
  if period == periods.day then return tonumber(redis.call('ZSCORE', period.budgets, name) or 0) end
  local spent = 0
  for k = FIRST_DAY, #KEYS do spent = spent + tonumber(redis.call('ZSCORE', KEYS[k], name) or 0) end
  redis.call('ZADD', period.budgets, int(spent), name)
  extend_ttl(period.budgets, keep_ms)
  return spent
end

-- Stores a budget's limit, period end and used fraction for alerts and the dashboard to read.
local function publish_limit(period, name, limit, spent)
  redis.call('HSET', period.limits, name, int(limit))
  redis.call('HSET', period.ends, name, period.ends_at)
  redis.call('ZADD', period.shares, limit > 0 and spent / limit or 1, name)
  for _, key in ipairs({period.limits, period.ends, period.shares}) do extend_ttl(key, keep_ms) end
end

local function reserved_in(period, name) return tonumber(redis.call('HGET', period.sums, 'of:' .. name) or 0) end

if #ARGV < FIRST_BUDGET or redis.call('ZSCORE', periods.day.running, reservation) then return reserve() end
if redis.call('ZCOUNT', IN_FLIGHT, '-inf', int(now_ms)) > 0 then return {'abandoned'} end
for _, period in pairs(periods) do refresh_running(period.running, period.sums) end

local must_wait = false
for k = FIRST_BUDGET, #ARGV, 4 do
  local name, limit, period = ARGV[k], tonumber(ARGV[k + 1]), periods[ARGV[k + 2]]
  local spent = period and spent_in(period, name) or tonumber(ARGV[k + 2])
  if period then publish_limit(period, name, limit, spent) end
  if spent + required > limit then
    if period then
      redis.call('HSET', period.refused, name, int(limit))
      extend_ttl(period.refused, keep_ms)
    end
    return {'used_up', int((k - FIRST_BUDGET) / 4), int(spent)}
  end
  -- The month's total can be too low, because earlier releases add their reservations only to the day's total. Every
  -- budget that is not daily therefore uses the larger of the two totals.
  local reserved = reserved_in(periods.day, ARGV[k + 3])
  if period ~= periods.day then reserved = math.max(reserved, reserved_in(periods.month, ARGV[k + 3])) end
  if reserved > 0 and spent + reserved + cost > limit then must_wait = true end
end
return must_wait and {'wait'} or reserve()

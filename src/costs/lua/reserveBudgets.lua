-- Reserves what an LLM request may cost in all of its budgets, or in none. Asking again, or without any budget, renews
-- the reservation. It ends with `recordCosts.lua` or `endReservation.lua`, or expires when it is not renewed.
--
-- A budget is used up when it has no room for `required`, and the request must wait while other reservations leave no
-- room for `cost`. If `required` is less than `cost`, a request that does not fit still runs when it is the only one.
--
-- KEYS: budgets, limits, running, refused, sums, shares and ends of the day (`Keys.costs`); the same of the month; the IDs
--   of requests in flight; for monthly budgets, the budgets of each day of the month.
-- ARGV: the reservation; cost; required; how long the reservation lasts, and how long the periods are kept (ms); when the
--   day and the month end (ms since 1970); then for each budget its name, its limit, `day`, `month` or what its task
--   or swarm has spent, and its name in reservations.
-- Reply: reserved | wait | abandoned (their estimates must be booked first) | used_up, index of the budget, spent.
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

-- Also in the month, so that monthly and task budgets see it after midnight.
local function reserve()
  for _, period in pairs(periods) do
    if redis.call('ZADD', period.running, int(now_ms + lease_ms), reservation) == 1 then add_running(period.sums, reservation, 1) end
    extend_ttl(period.running, lease_ms)
  end
  return {'reserved'}
end

-- A month is the sum of its days, which include what earlier releases have booked.
local function spent_in(period, name)
  if period == periods.day then return tonumber(redis.call('ZSCORE', period.budgets, name) or 0) end
  local spent = 0
  for k = FIRST_DAY, #KEYS do spent = spent + tonumber(redis.call('ZSCORE', KEYS[k], name) or 0) end
  redis.call('ZADD', period.budgets, int(spent), name)
  extend_ttl(period.budgets, keep_ms)
  return spent
end

-- For alerts and the dashboard.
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
  -- Earlier releases reserve only in the day.
  local reserved = reserved_in(periods.day, ARGV[k + 3])
  if period ~= periods.day then reserved = math.max(reserved, reserved_in(periods.month, ARGV[k + 3])) end
  if reserved > 0 and spent + reserved + cost > limit then must_wait = true end
end
return must_wait and {'wait'} or reserve()

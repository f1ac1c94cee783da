-- Reserves what a call of a model may cost in all its budgets, or in none. The same reservation asked again is renewed. It
-- ends with `recordCosts`, or when it is not renewed, as after a crash.
--
-- KEYS: those of a day (`Keys.costs`): budgets, limits, running, refused, sums, shares.
-- ARGV: the reservation; what the call may cost; how long the reservation lasts, and the day is kept (ms); then for each
--   budget its name, its limit, and what is spent ('': what is counted for the day).
-- Reply: reserved | wait (there may be room when running calls end) | used_up, number of the budget from 0, spent.
-- include costs/runningCosts
local BUDGETS, LIMITS, RUNNING, REFUSED, SUMS, SHARES = unpack(KEYS)
local reservation, cost, lease_ms, keep_ms = ARGV[1], tonumber(ARGV[2]), tonumber(ARGV[3]), ARGV[4]

local function reserve()
  if redis.call('ZADD', RUNNING, int(now_ms + lease_ms), reservation) == 1 then add_running(SUMS, reservation, 1) end
  extend_ttl(RUNNING, lease_ms)
  return {'reserved'}
end
if redis.call('ZSCORE', RUNNING, reservation) then return reserve() end

refresh_running(RUNNING, SUMS)
local must_wait = false
for k = 5, #ARGV, 3 do
  local name, limit, spent = ARGV[k], tonumber(ARGV[k + 1]), tonumber(ARGV[k + 2])
  if not spent then
    spent = tonumber(redis.call('ZSCORE', BUDGETS, name) or 0)
    redis.call('HSET', LIMITS, name, int(limit))
    redis.call('ZADD', SHARES, limit > 0 and spent / limit or 1, name)
    extend_ttl(LIMITS, keep_ms)
    extend_ttl(SHARES, keep_ms)
  end
  if spent + cost > limit then
    if ARGV[k + 2] == '' then
      redis.call('HSET', REFUSED, name, int(limit))
      extend_ttl(REFUSED, keep_ms)
    end
    return {'used_up', int((k - 5) / 3), int(spent)}
  end
  local reserved = tonumber(redis.call('HGET', SUMS, 'of:' .. name) or 0)
  if spent + reserved + cost > limit then must_wait = true end
end
return must_wait and {'wait'} or reserve()

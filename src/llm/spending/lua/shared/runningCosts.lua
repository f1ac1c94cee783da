-- Maintains the total reserved amount per budget, so that a budget check does not have to scan all reservations.
--
-- `running` is a sorted set of reservation IDs, scored by expiry. An ID consists of the cost, a UUID and the budget
-- names, each followed by a zero byte. `sums` is a hash with the fields `of:<budget>` (the reserved amount), `count`
-- (the number of reservations) and `at` (the last recount, as Unix time in ms).
--
-- - `add_running(sums, reservation, sign)` adds (1) or subtracts (-1) a reservation.
-- - `end_running(running, sums, reservation)` subtracts a reservation and removes it from the set.
-- - `refresh_running(running, sums)` removes expired reservations. It rebuilds `sums` every ten seconds, or sooner if
--   `count` differs from the size of the set.
-- include base/redis/clock
local RECOUNT_MS, KEEP_MS = 10000, 60000
local function budgets_of(reservation)
  local cost, names = string.match(reservation, '^(%d+)%z[^%z]*(.*)$')
  return tonumber(cost), string.gmatch(names, '[^%z]+')
end
local function add_running(sums, reservation, sign)
  redis.call('HINCRBY', sums, 'count', sign)
  extend_ttl(sums, KEEP_MS)
  local cost, names = budgets_of(reservation)
  -- Skip a cost of 0: when it is subtracted, Lua formats it as `-0`, which HINCRBY rejects.
  if cost == 0 then return end
  for name in names do
    if redis.call('HINCRBY', sums, 'of:' .. name, int(sign * cost)) == 0 then redis.call('HDEL', sums, 'of:' .. name) end
  end
end
local function end_running(running, sums, reservation)
  if redis.call('ZREM', running, reservation) == 1 then add_running(sums, reservation, -1) end
end
local function refresh_running(running, sums)
  for _, expired in ipairs(redis.call('ZRANGEBYSCORE', running, '-inf', int(now_ms))) do end_running(running, sums, expired) end
  local known = redis.call('HMGET', sums, 'count', 'at')
  local is_recent = known[2] and math.abs(now_ms - known[2]) < RECOUNT_MS
  if is_recent and tonumber(known[1] or 0) == redis.call('ZCARD', running) then return end
  local all, found = redis.call('ZRANGE', running, 0, -1), {}
  for _, reservation in ipairs(all) do
    local cost, names = budgets_of(reservation)
    for name in names do found[name] = (found[name] or 0) + cost end
  end
  redis.call('DEL', sums)
  redis.call('HSET', sums, 'at', int(now_ms), 'count', #all)
  redis.call('PEXPIRE', sums, KEEP_MS)
  for name, cost in pairs(found) do redis.call('HSET', sums, 'of:' .. name, int(cost)) end
end

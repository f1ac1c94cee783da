-- Finds the days whose costs are due to be rolled up into monthly totals (see history.ts).
--
-- Releases up to 1.1.0 stored daily costs with a short TTL. The scan extends that TTL, or marks the day as lost if its
-- costs have already expired.
-- @compat 1.1.0 data
--
-- ARG.ttlMs: the history's TTL.
-- ARG.dueMs: how long after its last write a day is rolled up.
-- ARG.days: in ascending order, ending with tomorrow in UTC. `KEY.days` has the keys of each.
-- Reply: the days to roll up.
--
-- Fields of the history hash:
-- - `<day>`: `rolled_up` or `lost`
-- - `revision`: incremented by each roll-up batch
-- - `rolled_up_calls`: the number of requests moved into monthly totals
-- - `open_since`: the earliest day that the next scan may mark as lost
-- - `missing`: the number of requests that the last scan could not account for
-- include base/redis/clock
local OLD_TTL_DAYS = 35
local old_ttl_ms = OLD_TTL_DAYS * 86400000
local open_since, was_missing, rolled_up = unpack(redis.call('HMGET', KEY.history, 'open_since', 'missing', 'rolled_up_calls'))

-- Detect expired days by comparing request counts. The all-time totals never expire, so if they exceed the sum of all
-- days and months, a day's data has expired.
local missing, totals = -(tonumber(rolled_up) or 0), redis.call('HGETALL', KEY.totals)
for k = 1, #totals, 2 do
  if string.sub(totals[k], -6) == '\ncalls' then missing = missing + totals[k + 1] end
  if totals[k] == 'revoked' then missing = missing - totals[k + 1] end
end

local due, empty = {}, {}
for k, day in ipairs(ARG.days) do
  local usage, tenants = KEY.days[k].usage, KEY.days[k].tenants
  local left_ms = redis.call('PTTL', usage)
  if left_ms == -2 then
    local could_expire = k < #ARG.days - OLD_TTL_DAYS and day >= (open_since or '')
    if could_expire then empty[#empty + 1] = day end
  else
    missing = missing - (redis.call('HGET', usage, 'all\n\ncalls') or 0)
    if left_ms >= 0 and left_ms <= old_ttl_ms then
      -- Extend the remaining TTL by the difference between the new and the old retention period. Resetting the TTL
      -- would lose the time of the day's last write, which is derived from the remaining TTL.
      left_ms = left_ms + ARG.ttlMs - old_ttl_ms
      for _, key in ipairs({usage, tenants}) do redis.call('PEXPIRE', key, int(left_ms)) end
    end
    if left_ms >= 0 and ARG.ttlMs - left_ms > ARG.dueMs then due[#due + 1] = day end
  end
end

if missing > (tonumber(was_missing) or 0) then
  for _, day in ipairs(empty) do redis.call('HSETNX', KEY.history, day, 'lost') end
end
for _, field in ipairs(redis.call('HKEYS', KEY.history)) do
  if string.match(field, '^%d') and field < ARG.days[1] then redis.call('HDEL', KEY.history, field) end
end
-- Set `open_since` to yesterday, so that the next scan marks no earlier day as lost. Yesterday's costs are still at
-- risk: after a rollback, release 1.1.0 may write to them again, and leave them behind with the short TTL.
-- @compat 1.1.0 data
redis.call('HSET', KEY.history, 'open_since', ARG.days[#ARG.days - 2], 'missing', int(missing))
redis.call('PEXPIRE', KEY.history, int(ARG.ttlMs))
return due

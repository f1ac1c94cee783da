-- Leases the due members of a `DueSet` by moving their due time into the future. If the caller crashes, they become due
-- again and another process takes them.
--
-- ARG.skipped: members that the caller leaves to other processes
-- Reply:
--   1. time until the next member is due (ms; '' for none)
--   2. the leased members
--   3. the skipped members that are no longer in the set
-- include base/redis/clock
local is_declined, declined, gone = {}, 0, {}
for _, name in ipairs(ARG.skipped) do
  if redis.call('ZSCORE', KEY.set, name) then
    is_declined[name], declined = true, declined + 1
  else
    gone[#gone + 1] = name
  end
end
local taken = {}
for _, name in ipairs(redis.call('ZRANGEBYSCORE', KEY.set, '-inf', int(now_ms), 'LIMIT', 0, ARG.max + declined)) do
  if not is_declined[name] and #taken < ARG.max then
    taken[#taken + 1] = name
    redis.call('ZADD', KEY.set, int(now_ms + ARG.leaseMs), name)
  end
end
local first = redis.call('ZRANGE', KEY.set, 0, declined, 'WITHSCORES')
for i = 1, #first, 2 do
  if not is_declined[first[i]] then return {int(math.max(0, tonumber(first[i + 1]) - now_ms)), taken, gone} end
end
return {'', taken, gone}

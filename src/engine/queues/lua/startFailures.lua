-- Records why a trigger failed to start, removes expired records, and returns the remaining records. Without
-- arguments, the script only reads.
--
-- KEY.failures: a hash of `<expiry as Unix time in ms> <JSON>`, by trigger
-- Reply: the records that have not expired.
-- include base/redis/clock
if ARG.record then
  redis.call('HSET', KEY.failures, ARG.trigger, int(now_ms + ARG.ttlMs) .. ' ' .. ARG.record)
  extend_ttl(KEY.failures, ARG.ttlMs)
end
local records, all = {}, redis.call('HGETALL', KEY.failures)
for i = 1, #all, 2 do
  local expiry, record = string.match(all[i + 1], '^(%d+) (.*)$')
  if tonumber(expiry) > now_ms then
    records[#records + 1] = record
  elseif ARG.record then
    redis.call('HDEL', KEY.failures, all[i])
  end
end
return records

-- Records whether executions that wait at Run in Parallel are being resumed. Timestamps are Unix time in ms.
--
-- KEY.resumers: sorted set of n8n installations, scored by their triggers' last heartbeat.
-- KEY.unattended: sorted set of installations without a trigger, scored by when their last waiting execution wakes.
-- KEY.failures: sorted set of groups, scored by their last failed resume.
-- KEY.cause: the cause of the latest failure (JSON).
--
-- | ARG.action | other arguments | meaning |
-- |---|---|---|
-- | heartbeat | installation | a trigger is running |
-- | suspended | installation, waitMs | an execution starts to wait |
-- | failed | group, cause | a resume request failed |
-- | missed | group, cause, installation | no resume was attempted |
-- | resumed | group | a resume succeeded, which also clears all failures older than `RETRIED_MS` |
--
-- `missed` is ignored if the group already has a failure or the installation has no heartbeat.
--
-- Reply: 1 for `suspended` if the installation has a heartbeat, else 0.
-- include base/redis/clock
local function add(key, member, score)
  redis.call('ZREMRANGEBYSCORE', key, '-inf', int(now_ms - TTL_MS))
  redis.call('ZADD', key, int(score), member)
  extend_ttl(key, TTL_MS)
end

local function score_of(key, member)
  return tonumber(redis.call('ZSCORE', key, member)) or 0
end

local function has_heartbeat()
  return score_of(KEY.resumers, ARG.installation) > now_ms - SILENT_MS
end

local function fail()
  redis.call('ZREMRANGEBYSCORE', KEY.failures, '-inf', int(now_ms - SHOWN_MS))
  add(KEY.failures, ARG.group, now_ms)
  redis.call('SET', KEY.cause, ARG.cause, 'PX', int(TTL_MS))
end

if ARG.action == 'heartbeat' then
  add(KEY.resumers, ARG.installation, now_ms)
  redis.call('ZREM', KEY.unattended, ARG.installation)
elseif ARG.action == 'suspended' then
  if has_heartbeat() then return 1 end
  add(KEY.unattended, ARG.installation, math.max(score_of(KEY.unattended, ARG.installation), now_ms + ARG.waitMs))
elseif ARG.action == 'failed' then
  fail()
elseif ARG.action == 'missed' then
  if score_of(KEY.failures, ARG.group) == 0 and has_heartbeat() then fail() end
elseif ARG.action == 'resumed' then
  redis.call('ZREM', KEY.failures, ARG.group)
  redis.call('ZREMRANGEBYSCORE', KEY.failures, '-inf', int(now_ms - RETRIED_MS))
end
return 0

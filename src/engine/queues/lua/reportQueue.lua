-- Records the time of a consumer's heartbeat for its queue. When a consumer stops, the script stores a negative time to
-- mark the queue as stopped. It does so only if the queue's latest heartbeat came from that consumer.
--
-- KEY.reports: the heartbeats (hash, by queue ID)
-- ARG.last: only when stopping, the time of this consumer's last heartbeat, as returned by this script
-- Reply: the time of this heartbeat, as Unix time in ms.
-- include base/redis/clock
local before = redis.call('HGET', KEY.reports, ARG.queueId) or '0'
-- Make heartbeat times unique, because a stopping consumer uses the time to recognise its own heartbeat.
local at = int(math.max(now_ms, math.abs(tonumber(before)) + 1))
if not ARG.last then
  redis.call('HSET', KEY.reports, ARG.queueId, at)
elseif before == ARG.last then
  redis.call('HSET', KEY.reports, ARG.queueId, '-' .. at)
end
return at

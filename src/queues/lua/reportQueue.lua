-- Records the time of a consumer's heartbeat for its queue. When a consumer stops, the script stores a negative time to
-- mark the queue as stopped. It does so only if the queue's latest heartbeat came from that consumer.
--
-- KEYS: the heartbeats (hash, by queue ID).
-- ARGV:
-- - the queue's ID
-- - only when stopping: the time of this consumer's last heartbeat, as returned by this script
-- Reply: the time of this heartbeat, as Unix time in ms.
-- include redis/clock
local last, before = ARGV[2], redis.call('HGET', KEYS[1], ARGV[1]) or '0'
-- Make heartbeat times unique, because a stopping consumer uses the time to recognise its own heartbeat.
local at = int(math.max(now_ms, math.abs(tonumber(before)) + 1))
if not last then
  redis.call('HSET', KEYS[1], ARGV[1], at)
elseif before == last then
  redis.call('HSET', KEYS[1], ARGV[1], '-' .. at)
end
return at

-- Registers an n8n worker as full. A worker is full when all of its slots are taken by executions that are waiting.
--
-- A new registration is rejected if all other workers are already full. A renewal is always recorded, because the
-- worker's executions have already begun to wait.
--
-- KEYS: `Keys.fullWorkers` (sorted set, scored by expiry)
-- ARGV: worker name, total number of workers, TTL (ms), `register` or `renew`
-- Reply: 1 if at least one other worker is not full, else 0
-- include redis/clock
local key, worker, ttl = KEYS[1], ARGV[1], tonumber(ARGV[3])
redis.call('ZREMRANGEBYSCORE', key, '-inf', int(now_ms))
redis.call('ZREM', key, worker)
local has_room = redis.call('ZCARD', key) + 1 < tonumber(ARGV[2])
if has_room or ARGV[4] == 'renew' then
  redis.call('ZADD', key, int(now_ms + ttl), worker)
  extend_ttl(key, ttl)
end
return has_room and 1 or 0

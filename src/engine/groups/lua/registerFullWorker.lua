-- Registers an n8n worker as full. A worker is full when all of its slots are taken by executions that are waiting.
--
-- A new registration is rejected if all other workers are already full. A renewal is always recorded, because the
-- worker's executions have already begun to wait.
--
-- KEY.fullWorkers: a sorted set, scored by expiry
-- ARG.workers: the total number of workers
-- Reply: 1 if at least one other worker is not full, else 0
-- include base/redis/clock
redis.call('ZREMRANGEBYSCORE', KEY.fullWorkers, '-inf', int(now_ms))
redis.call('ZREM', KEY.fullWorkers, ARG.worker)
local has_room = redis.call('ZCARD', KEY.fullWorkers) + 1 < ARG.workers
if has_room or ARG.step == 'renew' then
  redis.call('ZADD', KEY.fullWorkers, int(now_ms + ARG.ttlMs), ARG.worker)
  extend_ttl(KEY.fullWorkers, ARG.ttlMs)
end
return has_room and 1 or 0

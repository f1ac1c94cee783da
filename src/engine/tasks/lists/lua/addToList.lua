-- Adds tasks to a task list without reading their records. It uses a single key, so it also works during a Cluster slot
-- migration.
--
-- KEY.list: a sorted set
-- Reply: 1
-- include base/redis/clock
local now, entries = int(now_ms), {}
for i, task_key in ipairs(ARG.taskKeys) do entries[2 * i - 1], entries[2 * i] = now, task_key end
redis.call('ZADD', KEY.list, unpack(entries))
redis.call('ZREMRANGEBYRANK', KEY.list, 0, -1 - ARG.maxLength)
extend_ttl(KEY.list, ARG.ttlMs)
return 1

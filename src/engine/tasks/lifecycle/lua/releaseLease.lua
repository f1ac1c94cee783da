-- Releases the lease of a task that is requeued without having run, so that the lease's expiry is not counted as a
-- crash. Other tasks with the same key keep waiting until the requeued message returns.
--
-- ARG.delayMs: the time until the message returns
-- Reply: 1, or 0 if the caller no longer holds the lease
-- include base/redis/clock
-- include base/redis/fields
local task = read_fields(KEY.task, 'state', 'fence')
if task.state ~= 'running' or task.fence ~= ARG.fence then return 0 end
redis.call('HSET', KEY.task, 'lease_until', int(now_ms + ARG.delayMs), 'released', 1)
return 1

-- Marks a task's dead letter as published, and deletes the failure context, which the dead letter itself carries.
--
-- Reply: 1, or 0 if the task's state has changed in the meantime
-- include base/redis/wakeWaiters
-- include base/redis/fields
local task = read_fields(KEY.task, 'state', 'dead_id', 'call')
if task.state ~= 'dead_lettered' or task.dead_id ~= ARG.deadId then return 0 end
redis.call('HSET', KEY.task, 'published', 1)
redis.call('HDEL', KEY.task, 'failure', 'lease_until', 'envelope')
wake_waiters(KEY.task, task)
return 1

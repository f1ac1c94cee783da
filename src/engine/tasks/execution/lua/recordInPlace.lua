-- Records the heartbeat of an execution that keeps running while its task is in the `waiting` state.
--
-- ARG.validMs: the time until the next heartbeat is overdue, or 0 if the execution was suspended and sends no more
-- Reply: 1, or 0 if the run no longer owns the task
-- include base/redis/clock
-- include base/redis/fields
local task = read_fields(KEY.task, 'state', 'fence')
if (task.state ~= 'running' and task.state ~= 'waiting') or task.fence ~= ARG.fence then return 0 end
if ARG.validMs == 0 then redis.call('HDEL', KEY.task, 'in_place')
else redis.call('HSET', KEY.task, 'in_place', ARG.fence .. ' ' .. int(now_ms + ARG.validMs)) end
return 1

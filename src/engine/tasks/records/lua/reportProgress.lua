-- Records a run's progress together with its fencing token. Readers use the token to ignore progress from an earlier
-- run, so old progress never has to be deleted.
--
-- ARG.progress: JSON
-- Reply: 1, or 0 if the run no longer owns the task
-- include base/redis/clock
-- include base/redis/fields
local task = read_fields(KEY.task, 'state', 'fence')
if (task.state ~= 'running' and task.state ~= 'waiting') or task.fence ~= ARG.fence then return 0 end
redis.call('HSET', KEY.task, 'progress', ARG.fence .. ' ' .. int(now_ms) .. ' ' .. ARG.progress)
return 1

-- Records a run's progress together with its fencing token. Readers use the token to ignore progress from an earlier
-- run, so old progress never has to be deleted.
--
-- KEYS: the task hash
-- ARGV: fencing token, progress (JSON)
-- Reply: 1, or 0 if the run no longer owns the task
-- include redis/clock
-- include redis/fields
local key, fence = KEYS[1], ARGV[1]
local task = read_fields(key, 'state', 'fence')
if (task.state ~= 'running' and task.state ~= 'waiting') or task.fence ~= fence then return 0 end
redis.call('HSET', key, 'progress', fence .. ' ' .. int(now_ms) .. ' ' .. ARGV[2])
return 1

-- Records how far a run has come with its task. The next run has another fence, by which readers see that the progress is
-- not its own, so no other script has to delete it.
--
-- KEYS: the task hash. ARGV: fence; the progress (JSON). Reply: 1, or 0 when the run no longer owns the task.
-- include redis/clock
-- include redis/fields
local key, fence = KEYS[1], ARGV[1]
local task = read_fields(key, 'state', 'fence')
if (task.state ~= 'running' and task.state ~= 'waiting') or task.fence ~= fence then return 0 end
redis.call('HSET', key, 'progress', fence .. ' ' .. int(now_ms) .. ' ' .. ARGV[2])
return 1

-- Stops the execution that works on a task at its calls of models, because the task begins again with more messages.
--
-- KEYS: the task hash. ARGV: fence of the run; channel of stops; task key. Reply: 1, or 0 when the run has ended, or goes
--   on because it has sent tasks to others: begun again, it would send them twice.
-- include redis/fields
local task = read_fields(KEYS[1], 'state', 'fence', 'child_groups')
if task.state ~= 'running' or task.fence ~= ARGV[1] or task.child_groups then return 0 end
redis.call('HSET', KEYS[1], 'stop', 1)
redis.call('PUBLISH', ARGV[2], ARGV[3])
return 1

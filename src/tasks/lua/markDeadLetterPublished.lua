-- Marks the dead letter of a task as published. From then on only the dead letter has the context of the failure.
--
-- KEYS: the task hash. ARGV: dead letter id. Reply: 1, or 0 when the task has another state by now.
-- include tasks/wakeWaiters
-- include redis/fields
local task = read_fields(KEYS[1], 'state', 'dead_id', 'call')
if task.state ~= 'dead_lettered' or task.dead_id ~= ARGV[1] then return 0 end
redis.call('HSET', KEYS[1], 'published', 1)
redis.call('HDEL', KEYS[1], 'failure', 'lease_until', 'envelope')
wake_waiters(KEYS[1], task)
return 1

-- Marks the retry message of a task as published.
--
-- KEYS: the task hash. ARGV: id of the retry message. Reply: 1, or 0 when the task has another state by now.
-- include redis/fields
local task = read_fields(KEYS[1], 'state', 'retry_id')
if (task.state ~= 'retrying' and task.state ~= 'waiting') or task.retry_id ~= ARGV[1] then return 0 end
redis.call('HSET', KEYS[1], 'published', 1)
-- At a Wait node the envelope stays: it is needed to settle an outcome that is reported after the wait.
if task.state == 'retrying' then redis.call('HDEL', KEYS[1], 'lease_until', 'envelope') end
return 1

-- Marks the retry message of a task as published.
--
-- Reply: 1, or 0 if the task's state has changed in the meantime
-- include base/redis/fields
local task = read_fields(KEY.task, 'state', 'retry_id')
if (task.state ~= 'retrying' and task.state ~= 'waiting') or task.retry_id ~= ARG.retryId then return 0 end
redis.call('HSET', KEY.task, 'published', 1)
-- Delete the stored copy of the message (`envelope`) only for a retrying task. A task at a Wait node still needs the
-- copy, to apply its outcome after it resumes.
if task.state == 'retrying' then redis.call('HDEL', KEY.task, 'lease_until', 'envelope') end
return 1

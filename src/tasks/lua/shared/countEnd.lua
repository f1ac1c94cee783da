-- `count_end(task, task_key, state)` counts the end of a task of which no consumer has a delivery: it stood at a Wait node,
-- or its retry is on its way. The last keys of the script are the tasks at a Wait node and the retries of the queue (sorted
-- sets), its counts, and those of this hour. The task needs its fields `state` and `retry_id`.
-- include redis/minutes
local function count_end(task, task_key, state)
  if task.state == 'waiting' then redis.call('ZREM', KEYS[#KEYS - 3], task_key)
  elseif task.state == 'retrying' then redis.call('ZREM', KEYS[#KEYS - 2], task.retry_id or '')
  else return end
  redis.call('HINCRBY', KEYS[#KEYS - 1], state, 1)
  count_minute(state, 1)
end

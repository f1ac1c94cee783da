-- `count_end(task, task_key, state)` updates the queue's counters when a waiting or retrying task ends. Normally the
-- consumer that holds a task's message updates them, but no consumer holds such a task. The script's last four KEYS
-- must be `Keys.ends`, and `task` must include `state` and `retry_id`.
-- include redis/minutes
local function count_end(task, task_key, state)
  if task.state == 'waiting' then redis.call('ZREM', KEYS[#KEYS - 3], task_key)
  elseif task.state == 'retrying' then redis.call('ZREM', KEYS[#KEYS - 2], task.retry_id or '')
  else return end
  redis.call('HINCRBY', KEYS[#KEYS - 1], state, 1)
  count_minute(KEYS[#KEYS], state, 1)
end

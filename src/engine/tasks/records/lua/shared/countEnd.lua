-- `count_end(task, task_key, state)` updates the queue's counters when a waiting or retrying task ends. Normally the
-- consumer that holds a task's message updates them, but no consumer holds such a task. The script must declare
-- `END_KEYS`, and `task` must include `state` and `retry_id`.
-- include base/redis/minutes
local function count_end(task, task_key, state)
  if task.state == 'waiting' then redis.call('ZREM', KEY.waits, task_key)
  elseif task.state == 'retrying' then redis.call('ZREM', KEY.retriesById, task.retry_id or '')
  else return end
  redis.call('HINCRBY', KEY.counts, state, 1)
  count_minute(KEY.minutes, state, 1)
end

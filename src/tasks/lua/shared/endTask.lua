-- `end_task(key, task, state, ttl)` records that a task is done or canceled, remembers it for `ttl` ms, and calls those
-- who wait for its key. The task needs its fields `call` and `answers`. `delete_responses(key, task)` deletes what models
-- answered for it, because that is content of customers. The field has the name of the hash, so that tasks without
-- answers cost nothing. With its field `callbacks` its senders are called at once; otherwise when its delivery is settled.
-- include callbacks/scheduleCallbacks
-- include tasks/wakeWaiters
-- include redis/clock
local function delete_responses(key, task)
  if not task.answers then return end
  redis.call('DEL', task.answers)
  redis.call('HDEL', key, 'answers')
end
local function end_task(key, task, state, ttl)
  redis.call('HSET', key, 'state', state, 'ended', int(now_ms))
  extend_ttl(key, ttl)
  delete_responses(key, task)
  wake_waiters(key, task)
  if task.callbacks then schedule_callbacks(key, task.callbacks) end
end

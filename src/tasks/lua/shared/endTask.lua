-- `end_task(key, task, state, ttl)` marks a task as done or canceled, and keeps its record for at least `ttl` ms. It
-- also wakes any deliveries that are waiting for this task. The `task` table must include `state`, `call` and
-- `answers`. Include `callbacks` too, to schedule the callbacks at once. Without that field, they are scheduled when
-- the delivery is settled.
--
-- `delete_responses(key, task)` deletes the task's cached LLM responses, because they contain customer data.
-- `task.answers` is the Redis key of the cache. If the field is unset, nothing is cached and no Redis command is sent.
-- include callbacks/scheduleCallbacks
-- include tasks/wakeWaiters
-- include redis/clock
local function delete_responses(key, task)
  if not task.answers then return end
  redis.call('DEL', task.answers)
  redis.call('HDEL', key, 'answers')
end
local function end_task(key, task, state, ttl)
  -- Make `ended` strictly increasing. Callbacks distinguish a task's outcomes by this timestamp, and a late success can
  -- follow a dead letter or cancellation within the same millisecond.
  local previous = task.state ~= 'running' and tonumber(redis.call('HGET', key, 'ended')) or 0
  redis.call('HSET', key, 'state', state, 'ended', int(math.max(now_ms, previous + 1)))
  extend_ttl(key, ttl)
  delete_responses(key, task)
  wake_waiters(key, task)
  if task.callbacks then schedule_callbacks(key, task.callbacks) end
end

-- `end_task(key, task, state, ttl)` records that a task is done or canceled, remembers it for `ttl` ms, and wakes those
-- who wait for its key. The task needs its fields `state`, `call` and `answers`. With its field `callbacks` they are
-- scheduled at once; otherwise when its delivery is settled.
--
-- `delete_responses(key, task)` deletes its stored LLM responses, because they are customer content. The field `answers`
-- has the name of their hash, so that tasks without responses cost nothing.
-- include callbacks/scheduleCallbacks
-- include tasks/wakeWaiters
-- include redis/clock
local function delete_responses(key, task)
  if not task.answers then return end
  redis.call('DEL', task.answers)
  redis.call('HDEL', key, 'answers')
end
local function end_task(key, task, state, ttl)
  -- Callbacks tell the ends of a task apart by their time, and a late success can follow a dead letter or Cancel at once.
  local previous = task.state ~= 'running' and tonumber(redis.call('HGET', key, 'ended')) or 0
  redis.call('HSET', key, 'state', state, 'ended', int(math.max(now_ms, previous + 1)))
  extend_ttl(key, ttl)
  delete_responses(key, task)
  wake_waiters(key, task)
  if task.callbacks then schedule_callbacks(key, task.callbacks) end
end

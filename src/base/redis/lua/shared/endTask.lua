-- `end_task(key, state, options)` is the only code that gives a task a final state: `done`, `dead_lettered` or
-- `canceled`. It deletes the task's journal and cached LLM responses, wakes the deliveries that wait for the task, and
-- schedules its callbacks. A success also resolves its earlier dead letters. Store the result or error first, because
-- each callback holds a snapshot of the record.
--
-- | option | meaning |
-- |---|---|
-- | ttl | keep the record for at least this long (ms) |
-- | keeps_responses | do not delete the cached responses |
-- | keeps_steps | do not delete the journal |
-- | wakes_later | a later script wakes the waiting deliveries |
-- | task | saves a command: the record as `read_for_end(key, ...)` returned it, with any other fields |
--
-- `delete_responses(key, task)` deletes the cached responses, which contain customer data. `task.answers` is the Redis
-- key of the cache, and is unset if nothing is cached. `delete_steps` does the same for the journal and `task.steps`.
-- include base/redis/deadMarks
-- include base/redis/scheduleCallbacks
-- include base/redis/wakeWaiters
local function delete_responses(key, task)
  if not task.answers then return end
  redis.call('DEL', task.answers)
  redis.call('HDEL', key, 'answers')
end
local function delete_steps(key, task)
  if not task.steps then return end
  redis.call('DEL', task.steps)
  redis.call('HDEL', key, 'steps')
end
local function read_for_end(key, ...) return read_fields(key, 'state', 'call', 'answers', 'steps', 'callbacks', ...) end
local function end_task(key, state, options)
  local task = options.task or read_for_end(key)
  -- Make `ended` strictly increasing. Callbacks distinguish a task's outcomes by this timestamp, and a late success can
  -- follow a dead letter or cancellation within the same millisecond.
  local previous = task.state ~= 'running' and tonumber(redis.call('HGET', key, 'ended')) or 0
  redis.call('HSET', key, 'state', state, 'ended', int(math.max(now_ms, previous + 1)))
  if options.ttl then extend_ttl(key, options.ttl) end
  if not options.keeps_responses then delete_responses(key, task) end
  if not options.keeps_steps then delete_steps(key, task) end
  if not options.wakes_later then wake_waiters(key, task) end
  if state == 'done' then resolve_dead_letters(key) end
  if task.callbacks then schedule_callbacks(key, task.callbacks) end
end

-- A delivery waits while another task with the same idempotency key is unfinished. Pub/Sub wakes the waiting delivery:
--
-- - `register_wake_channel` stores a channel name in the `call` field of the task record.
-- - `wake_waiters` publishes to that channel.
--
-- Read the `call` field into `task` before using either function.
local function register_wake_channel(key, task, channel)
  if task.call ~= channel then redis.call('HSET', key, 'call', channel) end
end
local function wake_waiters(key, task)
  if task.call then redis.call('PUBLISH', task.call, key) end
end

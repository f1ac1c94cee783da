-- Those who wait for the key of a task, in any process, are told on a channel when they should ask for it again. The task
-- needs its field `call`, the channel. `register_wake_channel(key, task, channel)` remembers it, `wake_waiters(key, task)` tells
-- them.
local function register_wake_channel(key, task, channel)
  if task.call ~= channel then redis.call('HSET', key, 'call', channel) end
end
local function wake_waiters(key, task)
  if task.call then redis.call('PUBLISH', task.call, key) end
end

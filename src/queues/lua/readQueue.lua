-- Where the tasks of a queue are that RabbitMQ does not show, and whether its last executions failed. Changes nothing.
--
-- KEYS: the state of the queue, its retries, and its other messages that return later (see addCounts); its tasks at a Wait
--   node (sorted set); the rate limits that models use in its executions (set).
-- Reply: the rate limits; tasks that run, or stand at a Wait node; tasks that wait in the memory of consumers or return
--   later; retries; failures since the last success, since when (ms since 1970, '' without one), and the last error.
-- include redis/clock
local state = redis.call('HGETALL', KEYS[1])
local running, waiting, failing = 0, 0, {}
for at = 1, #state, 2 do
  local field, value = state[at], state[at + 1]
  local till, runs, waits = string.match(value, '^(%d+) (%d+) (%d+)$')
  if not string.find(field, '^in:') then failing[field] = value
  elseif tonumber(till) > now_ms then running, waiting = running + runs, waiting + waits end
end
local after = '(' .. int(now_ms)
running = running + redis.call('ZCARD', KEYS[4])
return {redis.call('SMEMBERS', KEYS[5]), int(running), int(waiting + redis.call('ZCOUNT', KEYS[3], after, '+inf')), int(redis.call('ZCOUNT', KEYS[2], after, '+inf')),
  failing.failures or '0', failing.failing_since or '', failing.error or ''}

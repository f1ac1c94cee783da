-- Where the tasks of a queue are that RabbitMQ does not show, and whether its last executions failed. Changes nothing.
--
-- KEYS: the state of the queue, its retries, and its other messages that return later (see addCounts); its tasks at a Wait
--   node (sorted set); the rate limits that models use in its executions (set).
-- Reply: the rate limits; tasks that run, or stand at a Wait node; tasks that wait in the memory of consumers or return
--   later; retries; tasks at a Wait node; when the oldest task of a backlog was sent (ms since 1970, '' for none);
--   failures since the last success, since when (ms since 1970, '' without one), and the last error.
-- include redis/clock
local state = redis.call('HGETALL', KEYS[1])
local running, waiting, failing, oldest = 0, 0, {}, nil
for at = 1, #state, 2 do
  local field, value = state[at], state[at + 1]
  local till, runs, waits = string.match(value, '^(%d+) (%d+) (%d+)$')
  if string.find(field, '^oldest:') then
    local holds, sent = string.match(value, '^(%d+) (%S+)$')
    if tonumber(holds) > now_ms then oldest = math.min(oldest or math.huge, tonumber(sent)) end
  elseif not string.find(field, '^in:') then failing[field] = value
  elseif tonumber(till) > now_ms then running, waiting = running + runs, waiting + waits end
end
local after = '(' .. int(now_ms)
local suspended = redis.call('ZCARD', KEYS[4])
running = running + suspended
return {redis.call('SMEMBERS', KEYS[5]), int(running), int(waiting + redis.call('ZCOUNT', KEYS[3], after, '+inf')), int(redis.call('ZCOUNT', KEYS[2], after, '+inf')),
  int(suspended), oldest and int(oldest) or '', failing.failures or '0', failing.failing_since or '', failing.error or ''}

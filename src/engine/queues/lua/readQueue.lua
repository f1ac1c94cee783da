-- Returns the task counts that RabbitMQ's queue depth omits, and the queue's current streak of failures. Read-only.
--
-- KEY.now: the queue's state, which `addCounts.lua` describes
-- Reply:
--   1. the names of the rate limits
--   2. the number of tasks that are running or suspended
--   3. the number of tasks waiting in consumers' memory or in the delay queues
--   4. the number of pending retries
--   5. the number of suspended tasks
--   6. the send time of the oldest task in any consumer's backlog (Unix time in ms, or '')
--   7. the number of failures since the last success
--   8. when those failures began (Unix time in ms, or '')
--   9. the last error
--   10. the bottleneck of one of the consumers (JSON, or '')
-- include base/redis/clock
local state = redis.call('HGETALL', KEY.now)
local running, waiting, failing, oldest, bottleneck = 0, 0, {}, nil, ''
for at = 1, #state, 2 do
  local field, value = state[at], state[at + 1]
  local till, runs, waits = string.match(value, '^(%d+) (%d+) (%d+)$')
  if string.find(field, '^oldest:') then
    local holds, sent = string.match(value, '^(%d+) (%S+)$')
    if tonumber(holds) > now_ms then oldest = math.min(oldest or math.huge, tonumber(sent)) end
  elseif string.find(field, '^bottleneck:') then
    local holds, json = string.match(value, '^(%d+) (.*)$')
    if tonumber(holds) > now_ms then bottleneck = json end
  elseif not string.find(field, '^in:') then failing[field] = value
  elseif tonumber(till) > now_ms then running, waiting = running + runs, waiting + waits end
end
local after = '(' .. int(now_ms)
local suspended = redis.call('ZCARD', KEY.waits)
running = running + suspended
return {redis.call('SMEMBERS', KEY.rateLimits), int(running), int(waiting + redis.call('ZCOUNT', KEY.heldBack, after, '+inf')),
  int(redis.call('ZCOUNT', KEY.retriesById, after, '+inf')), int(suspended), oldest and int(oldest) or '',
  failing.failures or '0', failing.failing_since or '', failing.error or '', bottleneck}

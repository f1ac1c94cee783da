-- Adds a consumer's buffered counts to the queue's counters, and records its running and waiting tasks. All timestamps
-- are Unix time in ms.
--
-- KEY.now: the queue's current state (hash; see below)
-- ARG.lastSent: the send time of the most recently started task, or `unknown`; nil if no task started
-- ARG.running, ARG.waiting: the numbers of the consumer's tasks that are running, and that are waiting in memory
-- ARG.validMs: how long this report is valid
-- ARG.failures, ARG.error: the number of new failures since the last success, and the last error
-- ARG.oldestSentAt: the send time of the oldest task in the consumer's backlog
-- ARG.bottleneck: what keeps the consumer from running more tasks (JSON)
-- ARG.requeued: the ID and remaining delay of each requeued message
-- Reply: 1.
--
-- Fields of the state hash:
--   - `in:<consumer>`: `<expiry> <running> <waiting>`
--   - `oldest:<consumer>`: `<expiry> <send time>`
--   - `bottleneck:<consumer>`: `<expiry> <JSON>`
--   - `failures`, `failing_since`, `error`: the current streak of failures; absent if the last execution succeeded
-- include base/redis/minutes
local DAY_MS = 86400000
if ARG.lastSent == 'unknown' then redis.call('HDEL', KEY.counts, 'last_sent')
elseif ARG.lastSent then redis.call('HSET', KEY.counts, 'last_sent', ARG.lastSent) end
for _, counter in ipairs(ARG.counters) do
  redis.call('HINCRBY', KEY.counts, counter.name, counter.increment)
  -- A task that a user stopped is dead-lettered, but does not count as a failure.
  local is_failure = counter.name ~= 'dead:canceled_by_user' and string.find(counter.name, '^dead')
  count_minute(KEY.minutes, is_failure and 'dead' or counter.name, counter.increment)
end

if ARG.hasSuccess then redis.call('HDEL', KEY.now, 'failures', 'failing_since', 'error') end
if ARG.failures ~= '0' then
  redis.call('HINCRBY', KEY.now, 'failures', ARG.failures)
  redis.call('HSETNX', KEY.now, 'failing_since', int(now_ms))
  redis.call('HSET', KEY.now, 'error', ARG.error)
end
local in_flight = 'in:' .. ARG.consumer
if ARG.running == '0' and ARG.waiting == '0' then redis.call('HDEL', KEY.now, in_flight)
else redis.call('HSET', KEY.now, in_flight, int(now_ms + ARG.validMs) .. ' ' .. ARG.running .. ' ' .. ARG.waiting) end
local function report(name, value)
  local field = name .. ':' .. ARG.consumer
  if not value then redis.call('HDEL', KEY.now, field)
  else redis.call('HSET', KEY.now, field, int(now_ms + ARG.validMs) .. ' ' .. value) end
end
report('oldest', ARG.oldestSentAt)
report('bottleneck', ARG.bottleneck)
-- Delete expired consumer reports, which crashed consumers leave behind.
local state = redis.call('HGETALL', KEY.now)
for at = 1, #state, 2 do
  if string.find(state[at], ':') and tonumber(string.match(state[at + 1], '^%d+')) <= now_ms then redis.call('HDEL', KEY.now, state[at]) end
end
redis.call('PEXPIRE', KEY.now, DAY_MS)

for _, key in ipairs({KEY.retriesById, KEY.heldBack}) do redis.call('ZREMRANGEBYSCORE', key, '-inf', int(now_ms)) end
for _, message in ipairs(ARG.requeued) do
  redis.call('ZADD', KEY.heldBack, int(now_ms + message.delayMs), message.id)
  extend_ttl(KEY.heldBack, message.delayMs + DAY_MS)
end
return 1

-- Adds a consumer's buffered counts to the queue's counters, and records its running and waiting tasks. All timestamps
-- are Unix time in ms.
--
-- KEYS:
--   1. the queue's counters (hash)
--   2. the queue's current state (hash; see below)
--   3. its pending retries (sorted set, scored by due time)
--   4. its other delayed messages (sorted set, scored by due time)
--   5. this hour's per-minute counters (see shared/minutes)
-- ARGV:
--   1. the send time of the most recently started task: a timestamp, `unknown`, or '' if no task started
--   2. the consumer's ID
--   3. the number of its tasks that are running
--   4. the number of its tasks that are waiting in memory
--   5. how long this report is valid, in ms
--   6. 1 if an execution succeeded, otherwise 0
--   7. the number of new failures since the last success
--   8. the last error
--   9. the send time of the oldest task in its backlog ('' for none)
--   10. the number of counters
--   11. and following: name and increment of each counter; then ID and remaining delay (ms) of each requeued message
-- Reply: 1.
--
-- Fields of the state hash:
--   - `in:<consumer>`: `<expiry> <running> <waiting>`
--   - `oldest:<consumer>`: `<expiry> <send time>`
--   - `failures`, `failing_since`, `error`: the current streak of failures; absent if the last execution succeeded
-- include redis/minutes
local counts, now, retrying, held_back = KEYS[1], KEYS[2], KEYS[3], KEYS[4]
local DAY_MS = 86400000
if ARGV[1] == 'unknown' then redis.call('HDEL', counts, 'last_sent')
elseif ARGV[1] ~= '' then redis.call('HSET', counts, 'last_sent', ARGV[1]) end
local first, last = 11, 10 + 2 * ARGV[10]
for at = first, last, 2 do
  redis.call('HINCRBY', counts, ARGV[at], ARGV[at + 1])
  -- A task that a user stopped is dead-lettered, but does not count as a failure.
  local is_failure = ARGV[at] ~= 'dead:canceled_by_user' and string.find(ARGV[at], '^dead')
  count_minute(KEYS[#KEYS], is_failure and 'dead' or ARGV[at], ARGV[at + 1])
end

if ARGV[6] == '1' then redis.call('HDEL', now, 'failures', 'failing_since', 'error') end
if ARGV[7] ~= '0' then
  redis.call('HINCRBY', now, 'failures', ARGV[7])
  redis.call('HSETNX', now, 'failing_since', int(now_ms))
  redis.call('HSET', now, 'error', ARGV[8])
end
local in_flight = 'in:' .. ARGV[2]
if ARGV[3] == '0' and ARGV[4] == '0' then redis.call('HDEL', now, in_flight)
else redis.call('HSET', now, in_flight, int(now_ms + ARGV[5]) .. ' ' .. ARGV[3] .. ' ' .. ARGV[4]) end
local oldest = 'oldest:' .. ARGV[2]
if ARGV[9] == '' then redis.call('HDEL', now, oldest)
else redis.call('HSET', now, oldest, int(now_ms + ARGV[5]) .. ' ' .. ARGV[9]) end
-- Delete expired consumer reports, which crashed consumers leave behind.
local state = redis.call('HGETALL', now)
for at = 1, #state, 2 do
  if string.find(state[at], ':') and tonumber(string.match(state[at + 1], '^%d+')) <= now_ms then redis.call('HDEL', now, state[at]) end
end
redis.call('PEXPIRE', now, DAY_MS)

for _, key in ipairs({retrying, held_back}) do redis.call('ZREMRANGEBYSCORE', key, '-inf', int(now_ms)) end
for at = last + 1, #ARGV, 2 do
  redis.call('ZADD', held_back, int(now_ms + ARGV[at + 1]), ARGV[at])
  extend_ttl(held_back, ARGV[at + 1] + DAY_MS)
end
return 1

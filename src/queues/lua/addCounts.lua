-- Adds what a consumer has counted, and says where its tasks are.
--
-- KEYS: the counts of a queue (hash); its state now (hash), its retries, and its other messages that return later
--   (sorted sets, by ms since 1970); the counts of this hour (see shared/minutes).
-- ARGV: when the task that started last was sent (ms; `unknown`; '' when none started); id of the consumer; how many of
--   its tasks run, and how many wait in its memory; how long that holds (ms); 1 if an execution succeeded (else 0);
--   failures since then, and the last error; when the oldest task of its backlog was sent (ms since 1970; '' for none);
--   how many counts; two for each count: name, how many more; two for each
--   message that returns later: its id, in how many ms. Reply: 1.
-- The state has `in:<consumer>`: `<ms since 1970 until which it holds> <running> <waiting>`; `oldest:<consumer>`:
-- `<until> <sent>`; and `failures` since the last success,
-- `failing_since` (ms since 1970) and `error`, unless the last execution succeeded.
-- include redis/minutes
local counts, now, retrying, held_back = KEYS[1], KEYS[2], KEYS[3], KEYS[4]
local DAY_MS = 86400000
if ARGV[1] == 'unknown' then redis.call('HDEL', counts, 'last_sent')
elseif ARGV[1] ~= '' then redis.call('HSET', counts, 'last_sent', ARGV[1]) end
local first, last = 11, 10 + 2 * ARGV[10]
for at = first, last, 2 do
  redis.call('HINCRBY', counts, ARGV[at], ARGV[at + 1])
  -- A task that a person stopped has not failed.
  local is_failure = ARGV[at] ~= 'dead:canceled_by_user' and string.find(ARGV[at], '^dead')
  count_minute(is_failure and 'dead' or ARGV[at], ARGV[at + 1])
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
-- A consumer that crashed does not take back what it reported.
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

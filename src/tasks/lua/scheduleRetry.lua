-- Moves a task to `retrying` or `waiting` before its delayed message is published, so that the same message can be
-- published again after a crash.
--
-- KEYS: the task hash, `Keys.retrySets`, `Keys.retryCopy`
-- ARGV:
--   1. fencing token
--   2. new state: `retrying` or `waiting`
--   3. message ID of the delivery
--   4. ID of the delayed message
--   5. delay (ms)
--   6. number of failed attempts
--   7. number of snoozes
--   8. fingerprint
--   9. how long to keep the task hash after the delay ends (ms)
--   10. history entry (JSON)
--   11. a copy of the task's message (JSON, or '')
--   12. task key
--   13. status of the message copy: `stored`, `too_large` or `no_memory`
--   14. time after which the retry may run early if an outage ends (ms; '' for never)
--   15. the run's outcome (`ended` if the execution just finished)
-- Reply: `retry_scheduled`, or a result of `end_run` (see `shared/endRun.lua`)
-- include tasks/endRun
-- include redis/fingerprint
-- include tasks/history
-- include tasks/messageName
local key, fence, new_state, from, retry_id, fingerprint = KEYS[1], ARGV[1], ARGV[2], ARGV[3], ARGV[4], ARGV[8]
local delay_ms, ttl, envelope = tonumber(ARGV[5]), tonumber(ARGV[9]), ARGV[11]
local task = read_fields(key, 'state', 'fence', 'outcome', 'retry_id', 'fingerprint', 'envelope', 'ids', 'call', 'answers',
  'callbacks', 'outcome_data')
if task.state == new_state and task.retry_id == retry_id then return 'retry_scheduled' end
-- An execution that waits in memory can finish before this script moves its task to `waiting`. In that case return
-- early, because `end_run` would discard the outcome that the execution has just reported.
local has_ended = task.outcome == 'ended' and not string.find(task.outcome_data or '', '"end":{[^{}]*"kind":"waiting"')
if new_state == 'waiting' and has_ended and task.state == 'running' and task.fence == fence and not is_other_content(task, fingerprint) then
  return 'outcome_pending'
end
local other = end_run(key, task, fence, fingerprint, ARGV[15], ttl)
if other then return other end
redis.call('HSET', key, 'state', new_state, 'fence', fence, 'from', from, 'retry_id', retry_id, 'retry_at', int(now_ms + delay_ms), 'published', 0,
  'attempts', ARGV[6], 'snoozes', ARGV[7], 'fingerprint', fingerprint)
redis.call('HSETNX', key, 'first_seen', int(now_ms))
if tonumber(ARGV[7]) > 0 then redis.call('HSETNX', key, 'snoozed_at', int(now_ms)) else redis.call('HDEL', key, 'snoozed_at') end
-- Record the IDs of all of this task's messages. If an ack is lost, a message may be redelivered after a new task has
-- reused the idempotency key, and must still be recognised as a duplicate.
local ids = (task.ids or name_of(from, fingerprint)) .. '\n' .. name_of(retry_id, fingerprint)
-- `ids` normally stops growing at 4000 bytes. The exception is a `waiting` task: the ID of its timeout message is
-- always recorded, because that message can arrive long after the task has ended.
if #ids <= 4000 or new_state == 'waiting' then redis.call('HSET', key, 'ids', ids) end
add_to_history(key, ARGV[10])
if new_state == 'retrying' then
  for at, member in ipairs({ARGV[12], retry_id}) do
    local set = KEYS[at + 1]
    redis.call('ZREMRANGEBYSCORE', set, '-inf', int(now_ms))
    redis.call('ZADD', set, int(now_ms + delay_ms), member)
    extend_ttl(set, delay_ms + 1000)
  end
  -- Remove the task's previous retry from the set of pending retries. When a retry is started early,
  -- `finishRelease.lua` normally does this. But the retry may fail before that script runs.
  redis.call('ZREM', KEYS[3], from)
  -- Redis keeps a copy of each retrying task's message. Limit the total size of these copies per queue. The total is
  -- estimated by assuming that every copy is as large as this one. Checking Redis's memory limit is not enough: Redis
  -- may have no limit, and in a container it may report the memory of the whole host.
  local MAX_COPY_BYTES = 128 * 1024 * 1024
  local status = redis.call('ZCARD', KEYS[2]) * #envelope > MAX_COPY_BYTES and 'no_memory' or ARGV[13]
  local after = ARGV[14] ~= '' and ' ' .. int(now_ms + ARGV[14]) or ''
  redis.call('HSET', key, 'retry_copy', retry_id .. ' ' .. status .. after)
  if status == 'stored' then redis.call('SET', KEYS[4], envelope, 'PX', int(delay_ms + 1000)) end
elseif envelope ~= '' then
  redis.call('HSET', key, 'envelope', envelope, 'waited', 1)
  -- A newer chat message may have set `stop` in order to restart this task. Clear the flag, because a task that has
  -- reached a Wait node is never restarted.
  redis.call('HDEL', key, 'stop')
end
extend_ttl(key, ttl + delay_ms)
return 'retry_scheduled'

-- Records that a task will return, before its retry message is published. After a crash the same message is published
-- again.
--
-- KEYS: the task hash; retries and retry IDs (see shared/retries); the copy of the retry message.
-- ARGV: fence, new state (retrying | waiting), message id of the delivery, id of the retry message, delay ms, attempts
--   (runs that failed), snoozes, fingerprint, how long the task is remembered (ms), entry of the history (JSON),
--   the task as JSON ('' for none), task key, status of the copy (stored | too_large | no_memory), ms after which the end
--   of an outage may release the retry ('' for never), the outcome that this settles (`ended` for the end of an execution).
-- Reply: retry_scheduled, or an answer of shared/endRun.
-- include tasks/endRun
-- include redis/fingerprint
-- include tasks/history
-- include tasks/messageName
local key, fence, new_state, from, retry_id, fingerprint = KEYS[1], ARGV[1], ARGV[2], ARGV[3], ARGV[4], ARGV[8]
local delay_ms, ttl, envelope = tonumber(ARGV[5]), tonumber(ARGV[9]), ARGV[11]
local task = read_fields(key, 'state', 'fence', 'outcome', 'retry_id', 'fingerprint', 'envelope', 'ids', 'call', 'answers',
  'callbacks', 'outcome_data')
if task.state == new_state and task.retry_id == retry_id then return 'retry_scheduled' end
-- An execution that waits in place may end before the start of that wait is settled. Its end must not be discarded.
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
-- An ack may be lost: each of these messages may be delivered again when the key has other work.
local ids = (task.ids or name_of(from, fingerprint)) .. '\n' .. name_of(retry_id, fingerprint)
-- A wait-limit message is always listed, because it returns long after the task has ended.
if #ids <= 4000 or new_state == 'waiting' then redis.call('HSET', key, 'ids', ids) end
add_to_history(key, ARGV[10])
if new_state == 'retrying' then
  for at, member in ipairs({ARGV[12], retry_id}) do
    local set = KEYS[at + 1]
    redis.call('ZREMRANGEBYSCORE', set, '-inf', int(now_ms))
    redis.call('ZADD', set, int(now_ms + delay_ms), member)
    extend_ttl(set, delay_ms + 1000)
  end
  -- A released retry may fail again before finishRelease has removed it.
  redis.call('ZREM', KEYS[3], from)
  -- Redis may report no memory limit, or that of its container's host. The other copies are assumed to have this size.
  local MAX_COPY_BYTES = 128 * 1024 * 1024
  local status = redis.call('ZCARD', KEYS[2]) * #envelope > MAX_COPY_BYTES and 'no_memory' or ARGV[13]
  local after = ARGV[14] ~= '' and ' ' .. int(now_ms + ARGV[14]) or ''
  redis.call('HSET', key, 'retry_copy', retry_id .. ' ' .. status .. after)
  if status == 'stored' then redis.call('SET', KEYS[4], envelope, 'PX', int(delay_ms + 1000)) end
elseif envelope ~= '' then
  redis.call('HSET', key, 'envelope', envelope, 'waited', 1)
  -- It reached a Wait node although a new message should have stopped it. So it goes on.
  redis.call('HDEL', key, 'stop')
end
extend_ttl(key, ttl + delay_ms)
return 'retry_scheduled'

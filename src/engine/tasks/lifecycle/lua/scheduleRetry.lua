-- Moves a task to `retrying` or `waiting` before its delayed message is published, so that the same message can be
-- published again after a crash.
--
-- ARG.messageId, ARG.retryId: the IDs of the delivered message and of the delayed message. They are the same after a
--   failed retrial, whose message is still in RabbitMQ.
-- ARG.ttlMs: how long to keep the task hash after the delay ends
-- ARG.entry: the history entry (JSON)
-- ARG.envelope, ARG.copyStatus: a copy of the task's message (JSON, or ''), and the status of that copy
-- ARG.releaseMs: the time after which the retry may run early if an outage ends; nil for never
-- ARG.by: the run's outcome (`ended` if the execution just finished)
-- ARG.failedIn, ARG.mayRejectResponse: see `responseCache/lua/shared/evictRejected.lua`
-- Reply: `retry_scheduled`, or a result of `end_run` (see `shared/endRun.lua`)
-- include llm/responseCache/evictRejected
-- include engine/tasks/lifecycle/endRun
-- include base/redis/fingerprint
-- include engine/tasks/records/history
-- include engine/tasks/lifecycle/messageName
local task = read_fields(KEY.task, 'state', 'fence', 'outcome', 'retry_id', 'fingerprint', 'envelope', 'ids', 'answers', 'steps', 'outcome_data')
if task.state == ARG.to and task.retry_id == ARG.retryId then return 'retry_scheduled' end
-- An execution that waits in memory can finish before this script moves its task to `waiting`. In that case return
-- early, because `end_run` would discard the outcome that the execution has just reported.
local has_ended = task.outcome == 'ended' and not string.find(task.outcome_data or '', '"end":{[^{}]*"kind":"waiting"')
if ARG.to == 'waiting' and has_ended and task.state == 'running' and task.fence == ARG.fence
  and not is_other_content(task, ARG.fingerprint) then
  return 'outcome_pending'
end
local other = end_run(KEY.task, task, ARG.fence, ARG.fingerprint, ARG.by, ARG.ttlMs)
if other then return other end
local is_same = ARG.retryId == ARG.messageId
redis.call('HSET', KEY.task, 'state', ARG.to, 'fence', ARG.fence, 'from', ARG.messageId, 'retry_id', ARG.retryId,
  'retry_at', int(now_ms + ARG.delayMs), 'published', is_same and 1 or 0, 'attempts', ARG.failedAttempts, 'snoozes', ARG.snoozes,
  'fingerprint', ARG.fingerprint)
redis.call('HSETNX', KEY.task, 'first_seen', int(now_ms))
if tonumber(ARG.snoozes) > 0 then redis.call('HSETNX', KEY.task, 'snoozed_at', int(now_ms))
else redis.call('HDEL', KEY.task, 'snoozed_at') end
-- Record the IDs of all of this task's messages. If an ack is lost, a message may be redelivered after a new task has
-- reused the idempotency key, and must still be recognised as a duplicate.
local ids = (task.ids or name_of(ARG.messageId, ARG.fingerprint)) .. '\n' .. name_of(ARG.retryId, ARG.fingerprint)
-- `ids` normally stops growing at 4000 bytes. The exception is a `waiting` task: the ID of its timeout message is
-- always recorded, because that message can arrive long after the task has ended.
if not is_same and #ids <= 4000 or ARG.to == 'waiting' then redis.call('HSET', KEY.task, 'ids', ids) end
add_to_history(KEY.task, ARG.entry)
if ARG.to == 'retrying' then
  evict_rejected(task.answers, ARG.failedIn, ARG.mayRejectResponse)
  for set, member in pairs({[KEY.retriesByKey] = ARG.taskKey, [KEY.retriesById] = ARG.retryId}) do
    redis.call('ZREMRANGEBYSCORE', set, '-inf', int(now_ms))
    redis.call('ZADD', set, int(now_ms + ARG.delayMs), member)
    extend_ttl(set, ARG.delayMs + 1000)
  end
  -- Remove the task's previous retry from the set of pending retries. When a retry is started early,
  -- `finishRelease.lua` normally does this. But the retry may fail before that script runs.
  if not is_same then redis.call('ZREM', KEY.retriesById, ARG.messageId) end
  -- Redis keeps a copy of each retrying task's message. Limit the total size of these copies per queue. The total is
  -- estimated by assuming that every copy is as large as this one. Checking Redis's memory limit is not enough: Redis
  -- may have no limit, and in a container it may report the memory of the whole host.
  local MAX_COPY_BYTES = 128 * 1024 * 1024
  local status = redis.call('ZCARD', KEY.retriesByKey) * #ARG.envelope > MAX_COPY_BYTES and 'no_memory' or ARG.copyStatus
  local after = ARG.releaseMs and ' ' .. int(now_ms + ARG.releaseMs) or ''
  redis.call('HSET', KEY.task, 'retry_copy', ARG.retryId .. ' ' .. status .. after)
  if status == 'stored' then redis.call('SET', KEY.copy, ARG.envelope, 'PX', int(ARG.delayMs + 1000)) end
elseif ARG.envelope ~= '' then
  redis.call('HSET', KEY.task, 'envelope', ARG.envelope, 'waited', 1)
  -- A newer chat message may have set `stop` in order to restart this task. Clear the flag, because a task that has
  -- reached a Wait node is never restarted.
  redis.call('HDEL', KEY.task, 'stop')
end
extend_ttl(KEY.task, ARG.ttlMs + ARG.delayMs)
if task.steps then extend_ttl(task.steps, ARG.ttlMs + ARG.delayMs) end
return 'retry_scheduled'

-- Marks a task as dead-lettered before its dead letter is published, so that the same dead letter can be published
-- again after a crash.
--
-- ARG.failure: the failure context (JSON)
-- ARG.messageId: the message ID of the delivery
-- ARG.ttlMs: minimum TTL of the record
-- ARG.by: the outcome being settled (`ended` if the execution just finished)
-- ARG.entry: the history entry of the last attempt (JSON), for the journal
-- ARG.keepMs: how long a dead letter's journal and cached responses are kept, or 0 to leave their TTL unchanged
-- ARG.failedIn, ARG.mayRejectResponse: see `responseCache/lua/shared/evictRejected.lua`
-- Reply: `dead_lettered`, or a result of `end_run` (see `shared/endRun.lua`)
-- include llm/responseCache/evictRejected
-- include engine/tasks/lifecycle/endRun
-- include engine/tasks/records/history
local task = read_fields(KEY.task, 'state', 'fence', 'outcome', 'dead_id', 'fingerprint', 'envelope', 'steps', 'answers', 'history')
if task.state == 'dead_lettered' and task.dead_id == ARG.deadId then return task.state end
local other = end_run(KEY.task, task, ARG.fence, ARG.fingerprint, ARG.by, ARG.ttlMs)
if other then return other end
redis.call('HSET', KEY.task, 'fence', ARG.fence, 'dead_id', ARG.deadId, 'reason', ARG.reason, 'failure', ARG.failure,
  'from', ARG.messageId, 'fingerprint', ARG.fingerprint, 'published', 0)
-- Restore the message ID if Redis had lost the task record. Publishing the dead letter may still fail. RabbitMQ then
-- redelivers the original message, which must be recognised by its ID so that the publish is retried.
if not task.state then redis.call('HSET', KEY.task, 'id', ARG.messageId) end
note_dead_letter(KEY.task, ARG.deadId)
local is_json, failure = pcall(cjson.decode, ARG.failure)
if is_json and type(failure) == 'table' and failure.message then
  redis.call('HSET', KEY.task, 'error', failure.message)
  if failure.node then redis.call('HSET', KEY.task, 'error_node', failure.node) end
  if type(failure.http_status) == 'number' then redis.call('HSET', KEY.task, 'error_status', failure.http_status) end
end
-- A replay can continue with the journal, even after the task's record has expired.
local has_journal = task.steps and redis.call('EXISTS', task.steps) == 1
if has_journal then
  -- The journal still has the attempts before an earlier replay if no attempt has used it since.
  local earlier = redis.call('HGET', task.steps, 'history')
  local history = (earlier and #earlier < MAX_HISTORY and earlier .. ',' or '') .. (task.history and task.history .. ',' or '')
  redis.call('HSET', task.steps, 'dead_id', ARG.deadId, 'history', history .. with_run(KEY.task, ARG.entry))
  redis.call('HDEL', task.steps, 'replay')
  local ttl = ARG.keepMs > 0 and ARG.keepMs or redis.call('PTTL', task.steps)
  for _, key in ipairs({task.steps, task.answers}) do redis.call('PEXPIRE', key, int(ttl)) end
  evict_rejected(task.answers, ARG.failedIn, ARG.mayRejectResponse)
end
-- Keep the cached LLM responses if a budget or memory limit caused the failure, so that a replay after raising the
-- limit does not pay for them again. They expire soon anyway.
local is_limit = ARG.reason == 'budget_exceeded' or ARG.reason == 'result_not_stored'
end_task(KEY.task, 'dead_lettered',
  {ttl = ARG.ttlMs, keeps_responses = is_limit or has_journal, keeps_steps = has_journal, wakes_later = true})
return 'dead_lettered'

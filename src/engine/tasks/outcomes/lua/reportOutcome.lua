-- Records a task's outcome: either an explicit report from a node, or the end of the execution (`ended`).
--
-- - `complete` is accepted even from a run that has lost the lease. The first explicit result is stored even if the
--   task is already done (see `shared/result.lua`).
-- - `complete` is refused from a run that has reported a final outcome.
-- - No success is accepted from a run that a Cancel has asked to end.
-- - Other explicit outcomes need the current fencing token, and the first one wins.
-- - An explicit outcome takes precedence over the end of the execution.
-- - An execution that succeeds after losing the lease counts as `complete`, with three exceptions:
--   - The task was cancelled.
--   - The task record lists the run in `not_done` (see `shared/notDone.lua`).
--   - The task record is newer than the run, because of a replay or data loss. The run's `not_done` entry may then be
--     lost, and running the task twice is safer than skipping it.
-- - Nothing changes if the key has been reused by a task with different content.
--
-- ARG.data: the outcome's data (JSON, or '')
-- ARG.fingerprint: only its first digits
-- ARG.outcomes: the `Keys.outcomes` channel
-- ARG.ttlMs: minimum TTL of a finished record
-- ARG.hasSucceeded: whether the execution succeeded
-- ARG.staysOpen: the execution has only been suspended, or has timed out
-- ARG.laterResult: the result to store if the task is already complete
-- ARG.deletesResponses: delete the task's cached LLM responses when the outcome is recorded
-- ARG.isFinal: the run may not replace this outcome with `complete`
-- ARG.output: the output of a successful execution (`none` for no result; nil if not reported)
-- ARG.hasNoItems: the output is `none` because the last node returned no items, and not because a result may follow
-- ARG.failedSteps: the failed steps of a run that completes the task or succeeds (JSON; nil for none)
-- Reply:
--   1. `recorded`, `already`, `stale` (the run no longer owns the task), `other` (the key was reused) or
--      `interrupted` (the run has reported a final outcome)
--   2. the task's previous state, or the earlier outcome if one is still unsettled
--   3. the task's group membership, if this call finished the task or it was already done
-- include engine/conversations/occupancy
-- include engine/tasks/records/countEnd
-- include base/redis/endTask
-- include base/redis/fields
-- include base/redis/fingerprint
-- include engine/tasks/records/history
-- include engine/tasks/records/notDone
-- include engine/tasks/records/openExecutions
-- include engine/tasks/records/publishOutcome
-- include engine/tasks/records/result
local task = read_fields(KEY.task, 'state', 'fence', 'outcome', 'fingerprint', 'group', 'reason', 'owner', 'not_done', 'first_seen', 'call',
  'answers', 'retry_id', 'occupied', 'result_source', 'open_executions', 'stopped_fence')
local state, group = task.state or '', task.group or ''
if ARG.outcome == 'ended' then mark_execution(KEY.task, task, ARG.fence, ARG.staysOpen and WORKING) end
if is_other_content(task, ARG.fingerprint) then return {'other', state} end
-- This is not an error, which would fail the other tasks of a batch.
if ARG.outcome == 'complete' and is_stopped(task, ARG.fence) then return {'already', 'canceled'} end
if ARG.outcome == 'complete' and is_not_done(task, FINAL .. ARG.fence) then return {'interrupted', state} end
local is_current = (state == 'running' or state == 'waiting') and task.fence == ARG.fence
-- A task has the failed steps of the run that completed it. That run may add more: see `addFailedSteps.lua`.
local function set_completing_run()
  redis.call('HSET', KEY.task, 'completed_by', ARG.fence)
  if ARG.failedSteps then redis.call('HSET', KEY.task, 'failed_steps', ARG.failedSteps)
  elseif task.fence ~= ARG.fence then redis.call('HDEL', KEY.task, 'failed_steps') end
end
-- A separate field, because release 1.3.0 would take any other value of `output` for a result.
local function count_items()
  if ARG.output == 'none' then redis.call('HSET', KEY.task, 'no_items', ARG.hasNoItems and 1 or 0) end
end
-- The execution has ended, so unblock its conversation. The trigger does this too, but may have crashed.
if ARG.outcome == 'ended' and task.occupied and vacate(KEY.task, ARG.fence) then wake_waiters(KEY.task, task) end

if ARG.outcome == 'ended' and not is_current then
  local is_known = tonumber(ARG.fence) >= 1000 * (tonumber(task.first_seen) or 0)
  local counts = ARG.hasSucceeded and state ~= '' and state ~= 'canceled' and is_known and not is_not_done(task, ARG.fence)
  if not counts or is_stopped(task, ARG.fence) then return {'stale', state} end
end
if ARG.outcome == 'complete' or (ARG.outcome == 'ended' and not is_current) then
  -- If Redis lost the task record, restore its fingerprint (content hash). Without a fingerprint, a different task that
  -- later reuses the idempotency key would count as already done.
  set_fingerprint(KEY.task, task, ARG.fingerprint)
  mark_execution(KEY.task, task, ARG.fence, nil)
  if state == 'done' or (state == 'running' and task.outcome == 'complete') then
    -- The task is already complete, but accept a late result: it may come from a sub-workflow that outlived the main
    -- execution.
    local is_taken = false
    if ARG.laterResult then
      if task.result_source then redis.call('HDEL', KEY.task, 'result', 'result_source') end
      is_taken = redis.call('HSETNX', KEY.task, 'result', ARG.laterResult) == 1
    elseif ARG.output and task.result_source == 'missing' then
      set_automatic_result(KEY.task, ARG.output)
      count_items()
      set_completing_run()
      is_taken = true
    end
    return {is_taken and 'recorded' or 'already', state == 'done' and state or 'complete', state == 'done' and group or nil}
  end
  redis.call('HDEL', KEY.task, 'output')
  if ARG.data ~= '' and ARG.outcome == 'complete' then redis.call('HSET', KEY.task, 'result', ARG.data) end
  if ARG.output then set_automatic_result(KEY.task, ARG.output) end
  count_items()
  set_completing_run()
  if state == 'running' then
    redis.call('HSET', KEY.task, 'outcome', 'complete')
    redis.call('HDEL', KEY.task, 'outcome_data')
    publish_outcome(ARG.outcomes, state, task.owner, {'complete', ARG.taskKey, ARG.fence, ''})
    return {'recorded', state}
  end
  -- Add the task to the pending outcomes, so that a trigger updates its group if the caller crashes before doing so.
  if state == 'waiting' and task.group then redis.call('SADD', KEY.pendingOutcomes, ARG.taskKey) end
  if state == 'dead_lettered' then add_note(KEY.task, 'dead-lettered: ' .. (task.reason or ''), true) end
  redis.call('HDEL', KEY.task, 'outcome', 'outcome_data', 'envelope', 'failure', 'reason', 'error')
  end_task(KEY.task, 'done', {ttl = ARG.ttlMs})
  count_end(task, ARG.taskKey, 'done')
  return {'recorded', state, group}
end

if not is_current then
  -- n8n may report this run to the trigger as a success, which would finish the task even after its timeout.
  if ARG.outcome == 'fail' and state ~= '' and state ~= 'done' then mark_not_done(KEY.task, task, ARG.fence) end
  return {'stale', state}
end
-- The first outcome wins, except that `ended` may be overwritten. A pause at a Wait node also reports `ended`, and the
-- execution may resume before the trigger has processed that report.
if task.outcome and task.outcome ~= 'ended' then return {'already', task.outcome} end
redis.call('HSET', KEY.task, 'outcome', ARG.outcome, 'outcome_data', ARG.data)
-- Delete the cached LLM responses atomically with the outcome, or an immediate retry could still reuse them.
if ARG.deletesResponses then delete_responses(KEY.task, task) end
if ARG.output then redis.call('HSET', KEY.task, 'output', ARG.output) end
count_items()
if ARG.hasSucceeded and ARG.failedSteps then redis.call('HSET', KEY.task, 'failed_steps', ARG.failedSteps) end
if ARG.outcome ~= 'ended' then
  mark_not_done(KEY.task, task, (ARG.isFinal and FINAL or '') .. ARG.fence)
  mark_execution(KEY.task, task, ARG.fence, REPORTED)
  redis.call('HDEL', KEY.task, 'output')
end
if state == 'waiting' then redis.call('SADD', KEY.pendingOutcomes, ARG.taskKey) end
publish_outcome(ARG.outcomes, state, task.owner, {ARG.outcome, ARG.taskKey, ARG.fence, ARG.data})
return {'recorded', state}

-- Cancels a task, unless it has ended.
--
-- ARG.ttlMs: TTL of the canceled record
-- ARG.outcomes: the `Keys.outcomes` channel
-- ARG.stops: the `Keys.stops` channel, to abort the task's LLM requests too
-- ARG.endsExecution: also stop the task's executions, and refuse a success that they report before they have stopped
-- ARG.skipsUnknown: do nothing if the task has no record
-- ARG.date: the `CancelDate` as JSON, if any
-- ARG.waitingFence: do nothing unless the task has this fencing token, and waits for an attempt or its execution
-- Reply:
--   1. `canceled`, `already` (canceled before), `done`, `dead_lettered` or `skipped`
--   2. the task's group membership ('' for none, or if the task is done or dead-lettered)
--   3. the groups that the task fanned out
--   4. the executions whose stop the caller should wait for
-- include engine/tasks/records/countEnd
-- include engine/tasks/records/cancelRecord
-- include base/redis/fields
-- include engine/tasks/records/openExecutions
-- include engine/tasks/records/publishOutcome
-- include engine/tasks/cancel/requestStop
local task = read_fields(KEY.task, 'state', 'outcome', 'group', 'owner', 'child_groups', 'retry_id', 'fence', 'execution',
  'spared', 'reason', 'open_executions', 'stopped_fence')
local state, group, groups = task.state, task.group or '', task.child_groups or ''
if not state and ARG.skipsUnknown then return {'skipped'} end
local is_waiting = state == 'retrying' or state == 'running' and not task.execution and not task.outcome
if ARG.waitingFence and not (is_waiting and task.fence == ARG.waitingFence) then return {'skipped'} end
local is_done = state == 'done' or state == 'running' and task.outcome == 'complete'
local awaited, spares_latest = {}, task.spared
if ARG.endsExecution then
  for _, execution in open_executions_of(task) do
    if not is_spared(execution) and request_stop(execution) then awaited[#awaited + 1] = execution end
  end
end
if is_done then return {'done', '', groups, awaited} end

if ARG.endsExecution and task.fence then
  spares_latest = task.execution and is_spared(task.execution)
  if spares_latest then
    redis.call('HSET', KEY.task, 'spared', 1)
  elseif task.execution then
    -- The latest execution need not be listed as open: it may just have ended, or an earlier release started it.
    request_stop(task.execution)
    local has_failed = state == 'retrying' or state == 'dead_lettered' and task.reason ~= 'wait_timeout'
    if not has_failed then awaited[#awaited + 1] = task.execution end
  end
  local stopped_fence = tonumber(task.fence) - (spares_latest and 1 or 0)
  redis.call('HSET', KEY.task, 'stopped_fence', int(math.max(stopped_fence, tonumber(task.stopped_fence) or 0)))
end
if state == 'dead_lettered' then return {state, '', groups, awaited} end
if ARG.stops and not spares_latest then
  redis.call('HSET', KEY.task, 'stop', 1)
  redis.call('PUBLISH', ARG.stops, ARG.taskKey)
end
if ARG.date then date_cancel(KEY.task, cjson.decode(ARG.date)) end
if state == 'canceled' then return {'already', group, groups, awaited} end
-- The caller normally reports the cancellation to the task's fan-out group, but it may crash first. As a fallback, add
-- the task to the set of pending outcomes. The queue's consumers poll that set.
if state == 'waiting' and task.group then redis.call('SADD', KEY.pendingOutcomes, ARG.taskKey) end
publish_outcome(ARG.outcomes, state, task.owner, {'cancel', ARG.taskKey, task.fence or '0', ''})
cancel_record(KEY.task, ARG.ttlMs)
if state == 'retrying' and task.retry_id then
  redis.call('ZREM', KEY.retriesByKey, ARG.taskKey)
  redis.call('ZREM', KEY.retriesById, task.retry_id)
  redis.call('DEL', string.match(KEY.task, '^.*}') .. ':retry-copy:' .. task.retry_id)
end
-- Count the cancellation in the queue's metrics only if the task is in the `waiting` state. For a retrying task, the
-- consumer counts it when the retry message arrives.
if state == 'waiting' then count_end(task, ARG.taskKey, 'canceled') end
return {'canceled', group, groups, awaited}

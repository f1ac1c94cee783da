-- Cancels a task, unless it has ended.
--
-- ARG.ttlMs: TTL of the canceled record
-- ARG.outcomes: the `Keys.outcomes` channel
-- ARG.stops: the `Keys.stops` channel, to stop a running execution too
-- ARG.skipsUnknown: do nothing if the task has no record
-- ARG.date: the `CancelDate` as JSON, if a cancellation was stored for the task's name
-- ARG.waitingFence: do nothing unless the task has this fencing token, and waits for an attempt or its execution
-- Reply:
--   1. `canceled`, `already` (canceled before), `done`, `dead_lettered` or `skipped`
--   2. the task's group membership ('' for none, or if the task is done or dead-lettered)
--   3. the groups that the task fanned out
-- include tasks/countEnd
-- include tasks/cancelRecord
-- include redis/fields
-- include tasks/publishOutcome
local task = read_fields(KEY.task, 'state', 'outcome', 'group', 'owner', 'child_groups', 'retry_id', 'fence', 'execution')
local state, group, groups = task.state, task.group or '', task.child_groups or ''
if not state and ARG.skipsUnknown then return {'skipped'} end
local is_waiting = state == 'retrying' or state == 'running' and not task.execution and not task.outcome
if ARG.waitingFence and not (is_waiting and task.fence == ARG.waitingFence) then return {'skipped'} end
if state == 'done' or state == 'dead_lettered' then return {state, '', groups} end
if state == 'running' and task.outcome == 'complete' then return {'done', '', groups} end
if ARG.stops then
  redis.call('HSET', KEY.task, 'stop', 1)
  redis.call('PUBLISH', ARG.stops, ARG.taskKey)
end
if ARG.date then date_cancel(KEY.task, cjson.decode(ARG.date)) end
if state == 'canceled' then return {'already', group, groups} end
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
return {'canceled', group, groups}

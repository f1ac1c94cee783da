-- Requests a stop of the executions that a dead letter's task has left open. An execution that has dead-lettered its own
-- task and simply runs on is left alone, because it may be cleaning up.
--
-- ARG.suspended, ARG.timedOut: the executions that the dead letter names as such. The latter count only if the task's
--   record, which knows whether they have ended, has expired or been replaced.
-- Reply: the executions whose stop the caller should wait for
-- include base/redis/fields
-- include engine/tasks/records/openExecutions
-- include engine/tasks/cancel/requestStop
local task, awaited = read_fields(KEY.task, 'state', 'dead_id', 'open_executions'), {}
local function stop(execution, is_awaited)
  if not is_spared(execution) and request_stop(execution) and is_awaited then awaited[#awaited + 1] = execution end
end
local is_own = task.dead_id == ARG.deadId
if is_own then
  for mark, execution in open_executions_of(task) do
    if mark == WORKING then stop(execution, true) end
  end
else
  -- These have normally ended, and no trigger answers for an execution that n8n has deleted.
  for _, execution in ipairs(ARG.timedOut) do stop(execution, false) end
end
if ARG.suspended and not (is_own and task.state == 'done') then stop(ARG.suspended, true) end
return awaited

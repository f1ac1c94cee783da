-- Marks the tasks of a failed batch execution as idle (no execution is working on them). No outcome is recorded,
-- because it is unknown which task caused the failure.
--
-- ARG.staysOpen: the execution has only timed out
-- Reply: 1
-- include base/redis/fields
-- include engine/tasks/records/openExecutions
for i, key in ipairs(KEY.tasks) do
  local task = read_fields(key, 'state', 'fence', 'open_executions')
  mark_execution(key, task, ARG.fences[i], ARG.staysOpen and WORKING)
  if task.state == 'running' and task.fence == ARG.fences[i] then redis.call('HSET', key, 'idle', 1) end
end
return 1

-- Records that an n8n execution has started, and extends the leases of the tasks that it still owns.
--
-- KEY.tasks: all with the same hash tag
-- ARG.tokens: for each task its fencing token and the first digits of its fingerprint
-- ARG.worker: the version of the worker, if it is known and the tasks need it
-- Reply: for each task 1 if the execution may run it (even if Redis has lost its record), or 0 if the task has ended or
-- another run has taken it over. 2 is like 1, for a task that has had an attempt before.
-- include base/redis/fields
-- include base/redis/fingerprint
-- include base/redis/lease
-- include engine/tasks/records/notDone
-- include engine/tasks/records/openExecutions
local replies = {}
for i, key in ipairs(KEY.tasks) do
  local token = ARG.tokens[i]
  local task = read_fields(key, 'state', 'fence', 'fingerprint', 'outcome', 'lease_until', 'not_done', 'history', 'earlier',
    'is_replay', 'steps', 'open_executions', 'worker', 'execution')
  -- A worker that shuts down can suspend an execution before its trigger has run.
  local may_begin = task.state == 'running' or task.state == 'waiting' and not task.execution
  if not task.state then
    replies[i] = 1
  elseif may_begin and task.fence == token.fence and not task.outcome and not is_other_content(task, token.fingerprint) then
    lengthen_lease(key, task, ARG.leaseMs)
    redis.call('HSET', key, 'execution', ARG.execution, 'tasks', #KEY.tasks, 'began', int(now_ms),
      'open_executions', with_execution(task, token.fence, ARG.execution))
    redis.call('HDEL', key, 'idle', 'released')
    -- An earlier execution that is still open may yet supply the result.
    if ARG.worker and (not task.open_executions or task.worker == ARG.worker) then
      redis.call('HSET', key, 'worker', ARG.worker)
    elseif task.worker then
      redis.call('HDEL', key, 'worker')
    end
    record_heartbeat(key, ARG.leaseMs)
    replies[i] = (task.history or task.earlier or task.is_replay or task.steps) and 2 or 1
  else
    -- The execution skips this task, so its eventual success must not mark the task as done.
    mark_not_done(key, task, token.fence)
    replies[i] = 0
  end
end
return replies

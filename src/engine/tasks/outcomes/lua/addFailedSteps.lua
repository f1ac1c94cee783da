-- Updates the failed steps of a task whose execution went on after completing it. Any other execution is ignored, because
-- its steps have no part in the task's result.
--
-- ARG.failedSteps: all failed steps of the execution (JSON)
-- Reply: the task's group membership if the group must be updated, else ''. While the task is still `running`, its
-- trigger has yet to count it.
-- include base/redis/fields
local task = read_fields(KEY.task, 'state', 'outcome', 'fence', 'completed_by', 'failed_steps', 'group')
local is_complete = task.state == 'done' or task.outcome == 'complete'
if not is_complete or (task.completed_by or task.fence) ~= ARG.fence or task.failed_steps == ARG.failedSteps then return '' end
redis.call('HSET', KEY.task, 'failed_steps', ARG.failedSteps)
return task.state == 'done' and task.group or ''

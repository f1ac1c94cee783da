-- Checks that a run still owns its task before a fan-out or hand-off, and extends the lease.
--
-- ARG.leaseMs: the minimum remaining lease
-- Reply, one of:
--   - {1, state, first_seen, group, delegated_to, callbacks, successor, conversation} if the run owns the task. An
--     unset field is returned as '', except that `callbacks` defaults to '{}'.
--   - {0, reason} if the run has lost the task. `reason` is the reported outcome, or the task's state if no outcome was
--     reported.
-- include base/redis/fields
-- include base/redis/lease
local task = read_fields(KEY.task, 'state', 'fence', 'first_seen', 'group', 'lease_until', 'outcome', 'delegated_to',
  'callbacks', 'successor', 'conversation')
-- A run normally gives up its task when it reports an outcome. Ignore the outcome `ended`, though, because an execution
-- also reports `ended` when it pauses at a Wait node. The execution may resume before the trigger has processed that
-- report, and must then still own the task.
local state, outcome = task.state, task.outcome ~= 'ended' and task.outcome
if (state ~= 'running' and state ~= 'waiting') or task.fence ~= ARG.fence or outcome then return {'0', outcome or state or ''} end
if state == 'running' then lengthen_lease(KEY.task, task, ARG.leaseMs) end
return {'1', state, task.first_seen or '', task.group or '', task.delegated_to or '', task.callbacks or '{}', task.successor or '',
  task.conversation or ''}

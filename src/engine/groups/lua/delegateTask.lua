-- Updates a task's record after a fan-out or a Hand Off operation. Both can create a successor that continues the
-- task's work: the join task, or the next agent's task. If the task is a child in a group, that group then waits for
-- the successor instead.
--
-- ARG.to: the group whose join task continues the work, or `HANDED_OFF`
-- ARG.childGroup: the group that the task started
-- ARG.successor: the key of the successor, whose outcome the callbacks report
-- ARG.passedOn: the callback recipients that were copied into the successor's message. `scheduleCallbacks.lua` moves
--   the task's remaining recipients to the successor.
-- Reply: 1, or 0 if this attempt no longer owns the task
-- include base/redis/scheduleCallbacks
-- include base/redis/fields
-- The task hash lists group IDs up to `MAX_LISTED` characters. Further IDs go into a set, whose TTL exceeds the longest
-- group deadline.
local FURTHER_GROUPS_MS = 31 * 86400000
local task = read_fields(KEY.task, 'state', 'fence', 'child_groups', 'callbacks')
if (task.state ~= 'running' and task.state ~= 'waiting') or task.fence ~= ARG.fence then return 0 end
if ARG.to then redis.call('HSET', KEY.task, 'delegated_to', ARG.to) end
if ARG.successor then redis.call('HSETNX', KEY.task, 'successor', ARG.successor) end
if ARG.successor and task.callbacks then
  local notified = cjson.decode(task.callbacks)
  for _, recipient in ipairs(ARG.passedOn) do notified[recipient] = 'passed on' end
  schedule_callbacks(KEY.task, cjson.encode(notified))
end
local groups = task.child_groups or ''
if not ARG.childGroup or string.find(',' .. groups .. ',', ',' .. ARG.childGroup .. ',', 1, true) then return 1 end
if #groups < MAX_LISTED then
  redis.call('HSET', KEY.task, 'child_groups', groups == '' and ARG.childGroup or groups .. ',' .. ARG.childGroup)
else
  redis.call('SADD', KEY.furtherGroups, ARG.childGroup)
  redis.call('PEXPIRE', KEY.furtherGroups, FURTHER_GROUPS_MS)
end
return 1

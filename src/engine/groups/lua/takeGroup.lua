-- Called by an execution that waits for a group of child tasks. If the group is closed, marks it as joined, and the
-- execution can continue. If the group is open, stores the execution so that a trigger can resume it later. A group
-- that is past its deadline is closed first.
--
-- ARG.waiting: the `WaitingExecution` (JSON)
-- Reply:
--   1. the `JoinSpec` (JSON); '{}' if the group does not exist, '' while it is open
--   2. the installation ID, if the group is closed
--   3. 1 if the task or execution that started the group was stopped
-- include engine/groups/closeGroup
-- include engine/groups/drain
local group = read_fields(KEY.group, 'state', 'plan', 'remember_ms', 'due', 'queue_id', 'abandoned', 'cancels_at_deadline')
if not group.state then return {'{}'} end
if group.state ~= 'closed' and tonumber(group.due) <= now_ms then
  close('deadline')
elseif group.state ~= 'closed' then
  redis.call('HSET', KEY.group, 'waiting', ARG.waiting)
  return {''}
end
redis.call('HSET', KEY.group, 'joined', '1', 'sent', int(now_ms), 'join_ended', int(now_ms))
-- Delete the `waiting` field, because it contains the secret for resuming the execution. That secret would still work
-- the next time the execution waits.
redis.call('HDEL', KEY.group, 'waiting')
if group.cancels_at_deadline then
  drain()
else
  for _, key in ipairs(KEYS) do redis.call('PEXPIRE', key, group.remember_ms) end
end
return {group.plan, group.queue_id, group.abandoned}

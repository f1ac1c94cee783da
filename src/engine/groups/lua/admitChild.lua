-- Decides whether a child task may start. Also records the child's queue and key, so that it can be cancelled later.
--
-- The queue and key cannot be recorded when the group is created. An exchange may choose the queue, and the key changes
-- if the child hands off or fans out.
--
-- ARG.task: `[queueId, key]` of the task (single-line JSON)
-- ARG.hasBegun: the task is a retry or a replay, or continues the child's work
-- Reply: `stopped` or a `DropReason` if the child must not start, `released` if it had a note of a hold, else `admitted`
-- include engine/groups/closeGroup
-- include engine/groups/marks
-- include engine/groups/replays
-- include base/redis/fields
local field = 'tasks:' .. ARG.index
local group = read_fields(KEY.group, 'state', 'stop', 'writer', 'due', 'cancels_at_deadline', 'memory_wait', 'out_of_memory')
if not group.state or string.sub(group.writer, 1, #ARG.nonce) ~= ARG.nonce then return 'admitted' end
if group.state == 'closed' and group.stop == '1' then return 'stopped' end
if group.cancels_at_deadline and not ARG.hasBegun and tonumber(group.due) <= now_ms then
  -- Close the group first, or counting this child could close it as if all children had ended in time.
  if group.state == 'open' then close('deadline') end
  return 'missed_deadline'
end
if group.out_of_memory and not ARG.hasBegun then return 'redis_full' end
if group.memory_wait and not ARG.hasBegun then redis.call('HDEL', KEY.group, 'memory_wait') end
local reply = redis.call('HDEL', KEY.children, 'held:' .. ARG.index) == 1 and 'released' or 'admitted'
local known = redis.call('HGET', KEY.children, field)
-- The replay of a reopened child has arrived, although its sender may have crashed before confirming it.
local replaying = known and replaying_id()
if replaying then confirm_replay(replaying) end
if known and string.find(known, ARG.task, 1, true) then return reply end
if redis.call('EXISTS', KEY.children) == 1 then redis.call('HSET', KEY.children, field, known and known .. '\n' .. ARG.task or ARG.task) end
mark_child(KEY.children, ARG.index, 'started')
return reply

-- Prevents any further child of a group from starting. An open group is closed, and its unfinished children are counted
-- as canceled.
--
-- ARG.isAbandoned: the task or execution that started the group was stopped too
-- Reply: an empty list if the group does not exist, otherwise:
--   1. 1 if this call closed the group, else 0
--   2. the number of children
--   3. the group's `writer` field
--   4. the ID of the join queue
--   5. the state of the join: `due`, `sent` or `ended`
--   6. 1 if this call has shortened the group's TTL, else 0
-- include engine/groups/closeGroup
-- include engine/groups/drain
local TOMBSTONE_MS = 3600000
local group = read_fields(KEY.group, 'state', 'total', 'writer', 'queue_id', 'joined', 'join_ended')
if not group.state then
  -- The canceled parent may be about to register this group. Leave a tombstone that prevents the registration.
  if ARG.isAbandoned then
    redis.call('HSET', KEY.group, 'abandoned', '1')
    redis.call('PEXPIRE', KEY.group, TOMBSTONE_MS)
  end
  return {}
end
redis.call('HSET', KEY.group, 'stop', '1')
if ARG.isAbandoned then redis.call('HSET', KEY.group, 'abandoned', '1') end
if group.state ~= 'closed' then close('canceled') end
local is_drained = ARG.isAbandoned and not group.join_ended and string.find(group.queue_id, '^installation|') and drain()
local join = group.join_ended and 'ended' or group.joined == '1' and 'sent' or 'due'
return {group.state == 'closed' and '0' or '1', group.total, group.writer, group.queue_id, join, is_drained and 1 or 0}

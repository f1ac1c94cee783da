-- Decides whether a group still accepts the result of a dead-lettered child, and reopens the child for its replay. A
-- closed group never reopens, and the deadline does not move.
--
-- ARG.deadId: the ID of the dead letter that is replayed; nil to change nothing
-- ARG.isMoved: the replay goes to another queue
-- Reply: 1 if the result of a replay counts, else 0
-- include engine/groups/failures
-- include engine/groups/replays
-- include base/redis/clock
local group = read_fields(KEY.group, 'state', 'writer', 'due')
if group.state ~= 'open' or string.sub(group.writer, 1, #ARG.nonce) ~= ARG.nonce then return 0 end
if tonumber(group.due) <= now_ms then return 0 end
local completion = redis.call('HGET', KEY.completions, ARG.index)
if completion and not is_dead_lettered(completion) then return 0 end
-- If this dead letter was replayed before and the child has not ended since, that replay is still under way.
if not ARG.deadId or not completion and was_replayed(ARG.deadId) then return 1 end
-- The child has no completion if its trigger has published the dead letter and has yet to count it.
if completion then uncount_dead_letter(ARG.index) else mark_child(KEY.children, ARG.index, 'started') end
-- The other queue drops the replay as a duplicate if the child has failed there before. Its trigger then reports that
-- earlier dead letter, which must end the child, because nothing else will.
if ARG.isMoved then redis.call('HDEL', KEY.children, replayed_field) end
redis.call('HSET', KEY.children, replaying_field, ARG.deadId)
return 1

-- Decides whether a child task may start. Also records the child's queue and key, so that it can be cancelled later.
--
-- The queue and key cannot be recorded when the group is created. An exchange may choose the queue, and the key changes
-- if the child hands off or fans out.
--
-- KEYS: `Keys.group`
-- ARGV:
--   1. the group's nonce
--   2. the child's index
--   3. `[queueId, key]` of the task (single-line JSON)
-- Reply: 1 if the child must not start, else 0
-- include groups/marks
-- include redis/fields
local base, children, nonce, field, task = KEYS[1], KEYS[2], ARGV[1], 'tasks:' .. ARGV[2], ARGV[3]
local group = read_fields(base, 'state', 'stop', 'writer')
if not group.state or string.sub(group.writer, 1, #nonce) ~= nonce then return 0 end
if group.state == 'closed' and group.stop == '1' then return 1 end
local known = redis.call('HGET', children, field)
if known and string.find(known, task, 1, true) then return 0 end
if redis.call('EXISTS', children) == 1 then redis.call('HSET', children, field, known and known .. '\n' .. task or task) end
mark_child(children, ARGV[2], 'started')
return 0

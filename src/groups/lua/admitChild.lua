-- Decides whether a child may start, and remembers its task. Only the trigger knows a child's queue when an exchange
-- routes it, and a hand-off or a join continues the child under another key.
--
-- KEYS: those of a group. ARGV: nonce of the group; index of the child; its task (JSON, without a line break).
-- Reply: 1 when the child must not start, else 0.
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

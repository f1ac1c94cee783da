-- Reads the times of a group, with the current time of Redis.
--
-- KEYS: the hash of a group. Reply: now, queue_id, due, ttl, closed ('' while it is open). A group that does not exist
--   is due now.
-- include redis/clock
-- include redis/fields
local group = read_fields(KEYS[1], 'queue_id', 'due', 'ttl', 'closed')
return {int(now_ms), group.queue_id or '', group.due or int(now_ms), group.ttl or '0', group.closed or ''}

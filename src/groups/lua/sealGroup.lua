-- The group is registered completely: from now on its children may be published.
--
-- KEYS: those of a group. ARGV: writer. Reply: open | lost (another fan-out registers the group, or has registered
--   it).
-- include redis/fields
local group = read_fields(KEYS[1], 'state', 'writer', 'total')
if group.state == 'open' and group.writer == ARGV[1] then return 'open' end
if group.state ~= 'opening' or group.writer ~= ARGV[1] or redis.call('HLEN', KEYS[2]) ~= tonumber(group.total) then return 'lost' end
redis.call('HSET', KEYS[1], 'state', 'open')
return 'open'

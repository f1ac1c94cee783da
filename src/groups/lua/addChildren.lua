-- Registers some children of a group.
--
-- KEYS: those of a group. ARGV: writer; then three for each child: index, what is known of it (JSON), its message
--   (JSON).
-- Reply: opening | lost (another fan-out registers the group, or has registered it).
-- include redis/fields
local base, children, unpublished = KEYS[1], KEYS[2], KEYS[3]
local group = read_fields(base, 'state', 'writer', 'ttl')
if group.state ~= 'opening' or group.writer ~= ARGV[1] then return 'lost' end
for i = 2, #ARGV, 3 do
  redis.call('HSET', children, ARGV[i], ARGV[i + 1])
  redis.call('HSET', unpublished, ARGV[i], ARGV[i + 2])
end
redis.call('PEXPIRE', children, group.ttl)
redis.call('PEXPIRE', unpublished, group.ttl)
return 'opening'

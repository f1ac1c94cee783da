-- Adds a group to its swarm's ledger, the hash that holds the swarm's costs and groups. The new field is `group:<ID>`,
-- and its value records the order in which groups were added. If the ledger is full, sets `has_more_groups` instead.
--
-- KEYS: the ledger
-- ARGV: group ID, maximum number of fields in the ledger
-- Reply: 1, or 0 if the group was not added
local ledger, field = KEYS[1], 'group:' .. ARGV[1]
local size = redis.call('HLEN', ledger)
-- If the swarm's hash has expired, do not recreate it, because the new hash would have no TTL.
if size == 0 then return 0 end
if size >= tonumber(ARGV[2]) and not redis.call('HGET', ledger, field) then
  redis.call('HSET', ledger, 'has_more_groups', 1)
  return 0
end
redis.call('HSETNX', ledger, field, size)
return 1

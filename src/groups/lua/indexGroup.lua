-- Lists a group in the ledger of its swarm, as the field `group:<ID>` with its position. `has_more_groups` marks a full list.
--
-- KEYS: the ledger. ARGV: group; most fields of the ledger.
-- Reply: 1, or 0 when the group is not listed.
local ledger, field = KEYS[1], 'group:' .. ARGV[1]
local size = redis.call('HLEN', ledger)
-- A new hash would have no TTL.
if size == 0 then return 0 end
if size >= tonumber(ARGV[2]) and not redis.call('HGET', ledger, field) then
  redis.call('HSET', ledger, 'has_more_groups', 1)
  return 0
end
redis.call('HSETNX', ledger, field, size)
return 1

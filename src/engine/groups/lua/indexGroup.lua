-- Adds a group to its swarm's ledger, the hash that holds the swarm's costs and groups. The new field is `group:<ID>`,
-- and its value records the order in which groups were added. If the ledger is full, sets `has_more_groups` instead.
--
-- ARG.maxFields: the maximum number of fields in the ledger
-- Reply: 1, or 0 if the group was not added
local field = 'group:' .. ARG.group
local size = redis.call('HLEN', KEY.ledger)
-- If the swarm's hash has expired, do not recreate it, because the new hash would have no TTL.
if size == 0 then return 0 end
if size >= ARG.maxFields and not redis.call('HGET', KEY.ledger, field) then
  redis.call('HSET', KEY.ledger, 'has_more_groups', 1)
  return 0
end
redis.call('HSETNX', KEY.ledger, field, size)
return 1

-- Updates a swarm's ledger: the hash that holds the total cost of a root task or execution and all its descendants.
--
-- KEY.markers: the idempotency marker of a cost estimate, which only an `ARG.step` needs. See `may_apply`.
-- ARG.keepMs: the ledger's minimum TTL.
-- ARG.cost: the cost to add.
-- ARG.rootCost: the root task's cost before its first fan-out.
-- ARG.limit: the cost limit set by the root execution.
-- Reply: 1.
-- include base/redis/clock
-- include llm/spending/estimateOnce
if not may_apply(KEY.markers[1], ARG.step) then return 1 end
redis.call('HINCRBYFLOAT', KEY.ledger, 'cost', ARG.cost)
if ARG.rootCost then redis.call('HSETNX', KEY.ledger, 'root_cost', ARG.rootCost) end
if ARG.limit then redis.call('HSET', KEY.ledger, 'limit', ARG.limit) end
extend_ttl(KEY.ledger, ARG.keepMs)
return 1

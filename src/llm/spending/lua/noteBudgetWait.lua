-- Stores the latest `BudgetWait` (JSON) in a swarm's ledger.
--
-- Reply: 1, or 0 if the ledger has expired, in which case a new hash would have no TTL
if redis.call('EXISTS', KEY.ledger) == 0 then return 0 end
redis.call('HSET', KEY.ledger, 'budget_wait', ARG.wait)
return 1

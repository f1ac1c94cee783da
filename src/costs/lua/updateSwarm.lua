-- Updates the ledger of a swarm.
--
-- KEYS: the ledger; with a step, the key of `may_apply`.
-- ARGV: how long it is kept at least (ms); a cost to add; what the root task had cost when it first fanned out (''); the
--   limit that the root execution has set (''); step of `may_apply`.
-- Reply: 1.
-- include redis/clock
-- include costs/estimateOnce
local ledger = KEYS[1]
if not may_apply(KEYS[2], ARGV[5]) then return 1 end
redis.call('HINCRBYFLOAT', ledger, 'cost', ARGV[2])
if ARGV[3] ~= '' then redis.call('HSETNX', ledger, 'root_cost', ARGV[3]) end
if ARGV[4] ~= '' then redis.call('HSET', ledger, 'limit', ARGV[4]) end
extend_ttl(ledger, ARGV[1])
return 1

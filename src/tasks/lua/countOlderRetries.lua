-- Counts the waiting retries that an earlier version scheduled. Their task keys are unknown.
--
-- KEYS: retries and retry IDs (see shared/retries). Reply: the count.
-- include redis/clock
local after = '(' .. int(now_ms)
return math.max(0, redis.call('ZCOUNT', KEYS[2], after, '+inf') - redis.call('ZCOUNT', KEYS[1], after, '+inf'))

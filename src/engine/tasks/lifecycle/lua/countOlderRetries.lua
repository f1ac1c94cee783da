-- Counts the pending retries that were scheduled by an earlier version of this package. Such retries are indexed only
-- by message ID, while newer retries are also indexed by task key.
-- @compat 1.1.0 data
--
-- Reply: the count
-- include base/redis/clock
local after = '(' .. int(now_ms)
return math.max(0, redis.call('ZCOUNT', KEY.retriesById, after, '+inf') - redis.call('ZCOUNT', KEY.retriesByKey, after, '+inf'))

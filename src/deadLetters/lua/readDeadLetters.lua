-- Reads a part of the index of a dead-letter queue, the oldest first. It goes on behind the last entry of the part
-- before, because others may have been removed meanwhile.
--
-- KEYS: order and summaries of the index. ARGV: that entry and its time (ms) ('' and -inf for the first part), how many.
-- Reply: the last entry and its time, then the summaries; nothing at the end.
local order, before, time, count = KEYS[1], ARGV[1], ARGV[2], tonumber(ARGV[3])
local rank = redis.call('ZRANK', order, before)
local from = rank and rank + 1 or redis.call('ZCOUNT', order, '-inf', time)
local entries = redis.call('ZRANGE', order, from, from + count - 1)
local last = entries[#entries]
if not last then return {} end
return {last, redis.call('ZSCORE', order, last), unpack(redis.call('HMGET', KEYS[2], unpack(entries)))}

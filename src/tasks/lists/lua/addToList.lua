-- Lists tasks without reading their records. It has one key, so it also works while a Cluster moves the slot.
--
-- KEYS: the list. ARGV: its maximum length; its TTL (ms); the task keys. Reply: 1.
-- include redis/clock
local list, now, entries = KEYS[1], int(now_ms), {}
for at = 3, #ARGV do entries[2 * at - 5], entries[2 * at - 4] = now, ARGV[at] end
redis.call('ZADD', list, unpack(entries))
redis.call('ZREMRANGEBYRANK', list, 0, -1 - ARGV[1])
extend_ttl(list, ARGV[2])
return 1

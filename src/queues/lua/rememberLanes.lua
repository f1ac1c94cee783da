-- Remembers the highest number of lanes that a queue ever had. Its consumers may start at the same time with different
-- ones: what a smaller number overwrote would leave tasks in lanes that nobody empties.
--
-- KEYS: the hash of lanes. ARGV: id of the queue; number of lanes. Reply: the highest number.
local before = tonumber(redis.call('HGET', KEYS[1], ARGV[1])) or 0
if tonumber(ARGV[2]) <= before then return before end
redis.call('HSET', KEYS[1], ARGV[1], ARGV[2])
return tonumber(ARGV[2])

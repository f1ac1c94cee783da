-- Takes groups or waiting tasks whose check is due. No other process gets them for a while, and one does when this one
-- crashes.
--
-- KEYS: the checks of a queue (sorted set). ARGV: how many at most, ms until another process may take them.
-- Reply: ms until the next check ('' for none); list of the groups or task keys that were taken.
-- include redis/clock
local checks = KEYS[1]
local taken = redis.call('ZRANGEBYSCORE', checks, '-inf', int(now_ms), 'LIMIT', 0, ARGV[1])
for _, name in ipairs(taken) do redis.call('ZADD', checks, int(now_ms + tonumber(ARGV[2])), name) end
local first = redis.call('ZRANGE', checks, 0, 0, 'WITHSCORES')
return {first[2] and int(math.max(0, tonumber(first[2]) - now_ms)) or '', taken}

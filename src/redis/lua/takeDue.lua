-- Takes groups or waiting tasks whose check is due. No other process gets them for a while, and one does when this one
-- crashes.
--
-- KEYS: the checks of a queue (sorted set). ARGV: how many at most; ms until another process may take them; optionally
--   the members that this process leaves to others (JSON list).
-- Reply: ms until the next check ('' for none); list of the groups or task keys that were taken; list of the members to
--   leave that are no longer in the set.
-- include redis/clock
local checks, max = KEYS[1], tonumber(ARGV[1])
local is_declined, declined, gone = {}, 0, {}
for _, name in ipairs(ARGV[3] and cjson.decode(ARGV[3]) or {}) do
  if redis.call('ZSCORE', checks, name) then
    is_declined[name], declined = true, declined + 1
  else
    gone[#gone + 1] = name
  end
end
local taken = {}
for _, name in ipairs(redis.call('ZRANGEBYSCORE', checks, '-inf', int(now_ms), 'LIMIT', 0, max + declined)) do
  if not is_declined[name] and #taken < max then
    taken[#taken + 1] = name
    redis.call('ZADD', checks, int(now_ms + tonumber(ARGV[2])), name)
  end
end
local first = redis.call('ZRANGE', checks, 0, declined, 'WITHSCORES')
for i = 1, #first, 2 do
  if not is_declined[first[i]] then return {int(math.max(0, tonumber(first[i + 1]) - now_ms)), taken, gone} end
end
return {'', taken, gone}

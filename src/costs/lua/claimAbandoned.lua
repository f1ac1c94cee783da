-- Claims abandoned LLM requests. A request is abandoned when its heartbeat has expired.
--
-- A claimed request stays in the sorted set, with a score of 0, until its estimated cost is recorded. This lets another
-- process take over if the caller dies.
--
-- KEYS: `Keys.inFlightRequests`.
-- ARGV: the maximum number of requests to claim.
-- Reply: a flat list of request IDs and their estimates.
-- include redis/clock
local IDS, ESTIMATES = unpack(KEYS)
local found = {}
for _, id in ipairs(redis.call('ZRANGEBYSCORE', IDS, '-inf', int(now_ms), 'LIMIT', 0, ARGV[1])) do
  local estimate = redis.call('HGET', ESTIMATES, id)
  if estimate then
    redis.call('ZADD', IDS, 0, id)
    found[#found + 1] = id
    found[#found + 1] = estimate
  else
    redis.call('ZREM', IDS, id)
  end
end
return found

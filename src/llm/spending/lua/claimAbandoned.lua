-- Claims abandoned LLM requests. A request is abandoned when its heartbeat has expired.
--
-- A claimed request stays in the sorted set, with a score of 0, until its estimated cost is recorded. This lets another
-- process take over if the caller dies.
--
-- Reply: a list of {request ID, estimate}.
-- include base/redis/clock
local found = {}
for _, id in ipairs(redis.call('ZRANGEBYSCORE', KEY.inFlight, '-inf', int(now_ms), 'LIMIT', 0, ARG.max)) do
  local estimate = redis.call('HGET', KEY.estimates, id)
  if estimate then
    redis.call('ZADD', KEY.inFlight, 0, id)
    found[#found + 1] = {id, estimate}
  else
    redis.call('ZREM', KEY.inFlight, id)
  end
end
return found

-- Creates a rate limit, or updates an existing one while keeping its usage.
--
-- A new rate limit starts with a warm-up: it grants no requests for about a minute. This is because Redis may have lost
-- an earlier rate limit with this name, and the provider still counts the requests of the last minute. There is no
-- warm-up if the caller knows that nothing was lost, or if there are no per-minute limits.
--
-- If the caller is unsure whether data was lost, that minute is counted from Redis's last restart. For example, if
-- Redis restarted 40 s ago, any lost requests are at least 40 s old, so the warm-up takes about 20 s.
--
-- ARG.limits: JSON.
-- ARG.owner: a `LimitsOwner`, or nil if unknown.
-- ARG.paused: whether a new rate limit starts paused.
-- ARG.ifThere: what to do if the rate limit exists.
-- ARG.knowledge: whether an earlier rate limit with this name was lost.
-- Reply: {'created', warm-up in ms}, {'updated'} or {'exists'}.
-- include llm/rateLimiter/owners
-- include llm/rateLimiter/window
if limits then
  write()
  if ARG.ifThere ~= 'update' then return {'exists'} end
  set_limits(ARG.limits, ARG.owner)
  return {'updated'}
end
margin = cjson.decode(ARG.limits).guardMs
local warm_up_ms = window_end() - now_ms
-- The warm-up waits for the last minute's usage to expire, so skip it if there are no per-minute limits.
if ARG.knowledge == 'new' or not next(cjson.decode(ARG.limits).minute) then
  warm_up_ms = 0
elseif ARG.knowledge == 'unsure' then
  -- Use `pcall`, because the Redis user's ACL may not allow INFO.
  local info = redis.pcall('INFO', 'server')
  local uptime = type(info) == 'string' and tonumber(string.match(info, 'uptime_in_seconds:(%d+)'))
  warm_up_ms = math.max(0, warm_up_ms - (uptime or 0) * 1000)
end
redis.call('DEL', KEY.limiter, KEY.counters, KEY.window, KEY.expiries, KEY.waiters)
redis.call('HSET', KEY.limiter, 'created', int(now_ms), 'warm_until', int(now_ms + warm_up_ms))
set_limits(ARG.limits, ARG.owner)
if ARG.paused then set_state('paused', 1) end
return {'created', int(warm_up_ms)}

-- Creates a rate limit, or changes the limits of an existing one, whose usage stays. A rate limit that may not be new
-- first warms up, because an earlier one with its name may have been lost with everything that was charged. In doubt
-- the uptime of the server decides: when it restarted more than a minute ago, the provider has forgotten what the
-- server lost.
--
-- KEYS: those of a rate limit. ARGV: limits (JSON); keep | update (when it exists); new | lost | unsure (what is known
--   of an earlier one).
-- Reply: created warm_up_ms | updated | exists.
-- include rateLimiter/window
if limits then
  write()
  if ARGV[2] ~= 'update' then return {'exists'} end
  -- These were found under other limits.
  if limiter.limits ~= ARGV[1] then redis.call('HDEL', LIMITER, 'rate', 'window') end
  redis.call('HSET', LIMITER, 'limits', ARGV[1])
  return {'updated'}
end
margin = cjson.decode(ARGV[1]).guardMs
local warm_up_ms = window_end() - now_ms
-- Without limits of a minute nothing was counted.
if ARGV[3] == 'new' or not next(cjson.decode(ARGV[1]).minute) then
  warm_up_ms = 0
elseif ARGV[3] == 'unsure' then
  -- A user without the permission gets an error.
  local info = redis.pcall('INFO', 'server')
  local uptime = type(info) == 'string' and tonumber(string.match(info, 'uptime_in_seconds:(%d+)'))
  warm_up_ms = math.max(0, warm_up_ms - (uptime or 0) * 1000)
end
redis.call('DEL', LIMITER, COUNTERS, WINDOW, EXPIRIES, WAITERS)
redis.call('HSET', LIMITER, 'limits', ARGV[1], 'created', int(now_ms), 'warm_until', int(now_ms + warm_up_ms))
return {'created', int(warm_up_ms)}

-- Reads the limits of a rate limit and their use.
--
-- KEYS: those of a rate limit.
-- Reply: empty when it does not exist; else limits (JSON), then numbers: requests, input and output tokens of the last
--   minute, the same of the last day, reserved input and output tokens, pending calls, waiting calls, paused (0 or 1),
--   blocked ms, warm-up ms, calls at once that were found (-1: none), ms until the next call may try; then texts: what the provider
--   answered when it refused a call, and what it grants: JSON, {name: {limit, remaining}}; and of a block that is over, while
--   no call has succeeded since: what the provider answered, and ms since its end.
-- include rateLimiter/window
-- include rateLimiter/aimd
if not limits then return {} end
write()
local reply = {limiter.limits}
for _, field in ipairs({'rm:', 'im:', 'om:', 'rd:', 'id:', 'od:', 'il:', 'ol:', 'cl:'}) do
  reply[#reply + 1] = int(counter(field))
end
local waits = 0
for _, id in ipairs(redis.call('ZRANGE', WAITERS, 0, 199)) do waits = waits + 1 + ((load(id) or {}).q or 0) end
reply[#reply + 1] = int(waits)
reply[#reply + 1] = limiter.paused and '1' or '0'
reply[#reply + 1] = int(math.max(0, state('blocked') - now_ms))
reply[#reply + 1] = int(math.max(0, state('warm_until') - now_ms))
reply[#reply + 1] = int(math.floor(max_calls() or -1))
reply[#reply + 1] = int(blocked_ms())
reply[#reply + 1] = state('blocked') > now_ms and limiter.blocked_reason or ''
local granted = {}
for name, copy in pairs(provider and provider.limits or {}) do
  granted[name] = {limit = copy.limit, remaining = math.max(0, math.floor(copy.level))}
end
reply[#reply + 1] = next(granted) and cjson.encode(granted) or ''
reply[#reply + 1] = state('blocked') <= now_ms and limiter.blocked_reason or ''
reply[#reply + 1] = int(math.max(0, now_ms - state('blocked')))
return reply

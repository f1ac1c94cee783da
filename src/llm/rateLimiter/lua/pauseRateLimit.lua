-- Pauses, resumes or unblocks a rate limit. Waiting requests notice the change at their next poll.
--
-- ARG.action: `unblock_long` ends only a block that has probes (see blockRateLimit.lua)
-- Reply: 1 if the rate limit was changed, 0 if not, or -1 if it does not exist.
-- include llm/rateLimiter/window
if not limits then return -1 end
local is_changed
if ARG.action == 'pause' then
  is_changed = redis.call('HSET', KEY.limiter, 'paused', 1)
elseif ARG.action == 'resume' then
  is_changed = redis.call('HDEL', KEY.limiter, 'paused')
elseif ARG.action == 'unblock_long' and state('next_try') == 0 then
  return 0
else
  is_changed = state('blocked') > now_ms and 1 or 0
  unblock()
end
write()
return is_changed

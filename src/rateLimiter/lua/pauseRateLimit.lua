-- Pauses, resumes or unblocks a rate limit. Waiting requests notice the change at their next poll.
--
-- Reply: 1, or 0 if the rate limit does not exist.
-- include rateLimiter/window
if not limits then return 0 end
if ARG.action == 'pause' then
  redis.call('HSET', KEY.limiter, 'paused', 1)
elseif ARG.action == 'resume' then
  redis.call('HDEL', KEY.limiter, 'paused')
else
  unblock()
end
write()
return 1

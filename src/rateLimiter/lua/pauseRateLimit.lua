-- Pauses a rate limit, resumes it, or ends a block. Calls that wait find out when they ask again.
--
-- KEYS: those of a rate limit. ARGV: pause | resume | unblock. Reply: 1, or 0 when the rate limit does not exist.
-- include rateLimiter/window
if not limits then return 0 end
if ARGV[1] == 'pause' then
  redis.call('HSET', LIMITER, 'paused', 1)
elseif ARGV[1] == 'resume' then
  redis.call('HDEL', LIMITER, 'paused')
else
  unblock()
end
write()
return 1

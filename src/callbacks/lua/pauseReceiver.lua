-- Reads or extends the pause that a receiver has asked for with Retry-After. It applies to all queues.
--
-- KEYS: the pause (text: the problem). ARGV: ms (0 to read only), the problem.
-- Reply: ms left (negative without a pause), the problem.
if tonumber(ARGV[1]) > math.max(0, redis.call('PTTL', KEYS[1])) then redis.call('SET', KEYS[1], ARGV[2], 'PX', ARGV[1]) end
return {redis.call('PTTL', KEYS[1]), redis.call('GET', KEYS[1]) or ''}

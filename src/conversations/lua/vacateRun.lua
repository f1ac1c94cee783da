-- Records that no execution works on a run, and announces that its conversation may advance.
--
-- KEYS: the task hash of the run. ARGV: fence of the attempt that is over; channel of changed tasks.
-- Reply: 1, or 0 when a later attempt has begun.
if redis.call('HGET', KEYS[1], 'occupied') ~= ARGV[1] then return 0 end
redis.call('HDEL', KEYS[1], 'occupied')
redis.call('PUBLISH', ARGV[2], KEYS[1])
return 1

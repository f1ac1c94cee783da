-- Records that no execution works on a run, and announces that its conversation may advance.
--
-- KEYS: the task hash of the run. ARGV: channel of changed tasks. Reply: 1.
redis.call('HDEL', KEYS[1], 'occupied')
redis.call('PUBLISH', ARGV[1], KEYS[1])
return 1

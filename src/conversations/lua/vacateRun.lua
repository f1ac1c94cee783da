-- Records that the execution of an attempt is over. After the last one it announces that the conversation may advance.
--
-- KEYS: the task hash of the run. ARGV: fence of the attempt; channel of changed tasks.
-- Reply: 1 when it was the last one, else 0.
-- include conversations/occupancy
if not vacate(KEYS[1], ARGV[1]) then return 0 end
redis.call('PUBLISH', ARGV[2], KEYS[1])
return 1

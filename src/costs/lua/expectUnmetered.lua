-- Stores which paid nodes may run unmetered after the Wait node at which an attempt is suspended.
--
-- KEYS: the hash of a task. ARGV: fence of the attempt; the nodes as JSON.
-- Reply: 1, or 0 when the task has another attempt by now.
if redis.call('HGET', KEYS[1], 'fence') ~= ARGV[1] then return 0 end
redis.call('HSET', KEYS[1], 'after_wait', ARGV[2])
return 1

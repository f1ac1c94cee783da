-- Records the highest number of lane queues (`<queue>.lane.<n>`) that a task queue has ever had. Consumers may start
-- concurrently with different numbers. Overwriting a higher number would strand tasks in lane queues that no consumer
-- reads.
--
-- KEYS: the numbers of lane queues (hash, by queue ID).
-- ARGV: the task queue's ID; its number of lane queues.
-- Reply: the highest number so far.
local before = tonumber(redis.call('HGET', KEYS[1], ARGV[1])) or 0
if tonumber(ARGV[2]) <= before then return before end
redis.call('HSET', KEYS[1], ARGV[1], ARGV[2])
return tonumber(ARGV[2])

-- Records the highest number of lane queues (`<queue>.lane.<n>`) that a task queue has ever had. Consumers may start
-- concurrently with different numbers. Overwriting a higher number would strand tasks in lane queues that no consumer
-- reads.
--
-- KEY.lanes: the numbers of lane queues (hash, by queue ID)
-- Reply: the highest number so far.
local before = tonumber(redis.call('HGET', KEY.lanes, ARG.queueId)) or 0
if tonumber(ARG.count) <= before then return before end
redis.call('HSET', KEY.lanes, ARG.queueId, ARG.count)
return tonumber(ARG.count)

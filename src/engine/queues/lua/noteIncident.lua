-- Counts an incident of a queue, and stores when it last happened (Unix time in ms).
--
-- Reply: 1
-- include base/redis/clock
redis.call('HINCRBY', KEY.counts, ARG.incident, 1)
redis.call('HSET', KEY.counts, ARG.incident .. '_at', int(now_ms))
return 1

-- Reads fields of a group together with the current Redis time.
--
-- Reply: the current time (Unix time in ms), and the values of the fields
-- include base/redis/clock
return {now_ms, redis.call('HMGET', KEY.group, unpack(ARG.fields))}

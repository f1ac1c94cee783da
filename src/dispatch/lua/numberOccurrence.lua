-- Returns the number of an occurrence, which is the next free number of its subject unless it already has one.
local number = redis.call('HGET', KEY.counts, ARG.id) or redis.call('HINCRBY', KEY.counts, ARG.subject, 1) - 1
redis.call('HSET', KEY.counts, ARG.id, number)
redis.call('PEXPIRE', KEY.counts, ARG.ttlMs)
return number

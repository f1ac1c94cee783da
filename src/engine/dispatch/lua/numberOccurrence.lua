-- Returns the number of an occurrence, which is the next free number of its subject unless it already has one.
--
-- KEY.counts: a hash with the count of each subject, and `<number> <time> <subject>` for each occurrence
local known = redis.call('HGET', KEY.counts, ARG.id)
local number = known and string.match(known, '^%d+') or redis.call('HINCRBY', KEY.counts, ARG.subject, 1) - 1
redis.call('HSETNX', KEY.counts, ARG.id, number .. ' ' .. ARG.at .. ' ' .. ARG.subject)
redis.call('PEXPIRE', KEY.counts, ARG.ttlMs)
return number

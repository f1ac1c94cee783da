-- Changes the runs of a list, unless another process has changed them since they were read.
--
-- ARG.read: the `version` field at that time ('' if the hash did not exist)
-- ARG.version: a new random version
-- ARG.runs: for each changed run its field, and its JSON unless it is to be deleted
-- Reply: 1 if the changes were written, else 0
-- include base/redis/clock
if (redis.call('HGET', KEY.runs, 'version') or '') ~= ARG.read then return 0 end
for _, run in ipairs(ARG.runs) do
  if run.json then redis.call('HSET', KEY.runs, run.field, run.json) else redis.call('HDEL', KEY.runs, run.field) end
end
redis.call('HSET', KEY.runs, 'version', ARG.version)
if redis.call('HLEN', KEY.runs) == 1 then redis.call('DEL', KEY.runs) else extend_ttl(KEY.runs, ARG.ttlMs) end
return 1

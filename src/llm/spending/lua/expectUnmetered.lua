-- For an attempt that is suspended at a Wait node, stores the nodes that may make paid, unmetered requests after it
-- resumes.
--
-- ARG.change: the nodes, as the JSON of an `UnmeteredChange`.
-- Reply: 1, or 0 if the fencing token is stale.
if redis.call('HGET', KEY.task, 'fence') ~= ARG.fence then return 0 end
redis.call('HSET', KEY.task, 'after_wait', ARG.change)
return 1

-- Replaces a task's result with a stub that points to the copy in its group.
--
-- ARG.stored: the result that the group has a copy of
-- ARG.keptMs: for how long the group keeps it at least
-- Reply: 1 if the result was replaced, else 0
if redis.call('HGET', KEY.task, 'result') ~= ARG.stored or redis.call('PTTL', KEY.task) > ARG.keptMs then return 0 end
redis.call('HSET', KEY.task, 'result', ARG.stub)
return 1

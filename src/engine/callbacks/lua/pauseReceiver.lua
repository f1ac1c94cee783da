-- Reads or extends the pause that a callback receiver requested with Retry-After. The pause applies to all queues.
--
-- ARG.ms: the duration of the pause, or 0 to read only.
-- Reply: the remaining ms (negative if not paused); the error message.
if tonumber(ARG.ms) > math.max(0, redis.call('PTTL', KEY.pause)) then redis.call('SET', KEY.pause, ARG.problem, 'PX', ARG.ms) end
return {redis.call('PTTL', KEY.pause), redis.call('GET', KEY.pause) or ''}

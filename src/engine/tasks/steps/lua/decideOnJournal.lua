-- Records how a dead letter is replayed, or deletes its journal and cached responses if it is discarded.
--
-- Reply: 1, or 0 if the dead letter has no journal
-- include base/redis/clock
if redis.call('HGET', KEY.steps, 'dead_id') ~= ARG.deadId then return 0 end
local task = redis.call('HMGET', KEY.task, 'state', 'dead_id', 'steps')
local is_dead = task[1] == 'dead_lettered' and task[2] == ARG.deadId
-- An earlier replay of the same dead letter has already given the journal to a new attempt.
if task[3] and not is_dead then return 1 end
if ARG.choice == 'discard' then
  redis.call('DEL', KEY.steps)
  -- A later task with the same key may have its own responses by now.
  if is_dead or not task[1] then redis.call('DEL', KEY.responses) end
  if is_dead then redis.call('HDEL', KEY.task, 'steps', 'answers') end
  return 1
end
if ARG.choice then redis.call('HSET', KEY.steps, 'replay', ARG.choice) else redis.call('HDEL', KEY.steps, 'replay') end
extend_ttl(KEY.steps, KEEP_MS)
extend_ttl(KEY.responses, KEEP_MS)
return 1

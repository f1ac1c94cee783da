-- An execution takes a group that has closed, or closes it at its deadline. Until then the execution is remembered as the
-- one that waits for the group.
--
-- KEYS: those of a group. ARGV: the execution (JSON). Reply: the plan of the group ({} when it does not exist, '' while
--   it is open); the id of its installation when it was taken; 1 when whoever started it was stopped.
-- include groups/closeGroup
local group = read_fields(KEYS[1], 'state', 'plan', 'remember_ms', 'due', 'queue_id', 'abandoned')
if not group.state then return {'{}'} end
if group.state ~= 'closed' and tonumber(group.due) <= now_ms then
  close('deadline')
elseif group.state ~= 'closed' then
  redis.call('HSET', KEYS[1], 'waiting', ARGV[1])
  return {''}
end
redis.call('HSET', KEYS[1], 'joined', '1', 'sent', int(now_ms), 'join_ended', int(now_ms))
-- It has a secret that is good for later waits, too.
redis.call('HDEL', KEYS[1], 'waiting')
for _, key in ipairs(KEYS) do redis.call('PEXPIRE', key, group.remember_ms) end
return {group.plan, group.queue_id, group.abandoned}

-- Adds the usage of an LLM request to the child of a group in whose part of the swarm it was made. Usage of tasks below the
-- group's own children is also added to the group's `swarm_` fields; theirs is in its `used_` fields already.
--
-- KEYS: those of a group. ARGV: nonce of the group; index of the child; 1 for a task below the group's own children
--   (else 0); then the name and the amount of each field of `Usage`.
-- Reply: 1, or 0 when the group does not exist any more.
-- include costs/usageFields
local base, children, field = KEYS[1], KEYS[2], 'usage:' .. ARGV[2]
local writer = redis.call('HGET', base, 'writer')
if not writer or string.sub(writer, 1, #ARGV[1]) ~= ARGV[1] or redis.call('EXISTS', children) == 0 then return 0 end
local usage = cjson.decode(redis.call('HGET', children, field) or '{}')
for k = 4, #ARGV, 2 do
  local name, amount = ARGV[k], tonumber(ARGV[k + 1])
  if ARGV[3] == '1' then add_usage('HINCRBYFLOAT', base, 'swarm_' .. name, ARGV[k + 1]) end
  if name == 'unmetered' then
    usage[name] = add_unmetered(usage[name], ARGV[k + 1])
  else
    usage[name] = name == 'list_date' and math.min(usage[name] or amount, amount) or (usage[name] or 0) + amount
  end
end
redis.call('HSET', children, field, cjson.encode(usage))
return 1

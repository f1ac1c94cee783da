-- Records in a task what its later LLM requests and fan-outs must know about its swarm.
--
-- KEYS: the task hash. ARGV: fence; the swarm whose root it becomes ('' for none); its Max Cost per Swarm ('' to keep it).
-- Reply: the swarm whose root it is, and what it had cost when it became that; an empty list when the run does not own the
--   task, or the task is no root.
-- include redis/fields
local key = KEYS[1]
local task = read_fields(key, 'fence', 'swarm', 'swarm_root_cost', 'used_cost')
if task.fence ~= ARGV[1] then return {} end
if ARGV[3] ~= '' then redis.call('HSET', key, 'swarm_limit', ARGV[3]) end
if task.swarm then return {task.swarm, task.swarm_root_cost} end
if ARGV[2] == '' then return {} end
-- From now on its requests are booked in the ledger too.
redis.call('HSET', key, 'swarm', ARGV[2], 'swarm_root_cost', task.used_cost or '0')
return {ARGV[2], task.used_cost or '0'}

-- Marks a task as the root of a swarm, stores its Max Cost per Swarm, or both. The task's later LLM requests and
-- fan-outs read these fields.
--
-- ARG.rootOf: the swarm ID if the task becomes a root.
-- ARG.limit: Max Cost per Swarm, or nil to leave it unchanged.
-- Reply: {swarm ID, the task's cost when it became the root}, or {} if the fencing token is stale or the task is not a
-- root.
-- include base/redis/fields
local task = read_fields(KEY.task, 'fence', 'swarm', 'swarm_root_cost', 'used_cost')
if task.fence ~= ARG.fence then return {} end
if ARG.limit then redis.call('HSET', KEY.task, 'swarm_limit', ARG.limit) end
if task.swarm then return {task.swarm, task.swarm_root_cost} end
if not ARG.rootOf then return {} end
-- Snapshot the task's cost so far. Its later LLM requests are added directly to the swarm's total.
redis.call('HSET', KEY.task, 'swarm', ARG.rootOf, 'swarm_root_cost', task.used_cost or '0')
return {ARG.rootOf, task.used_cost or '0'}

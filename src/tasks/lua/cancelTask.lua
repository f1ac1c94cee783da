-- Cancels a task, unless it has ended.
--
-- KEYS: the task hash; the set of pending outcomes of its queue; those of shared/countEnd.
-- ARGV: how long the cancel is remembered (ms); channel of outcomes; task key; channel of stops, if an execution that
--   works on the task must stop, too (else '').
-- Reply: canceled | already | done | dead_lettered; then its group membership, '' for none and when the task had
--   ended.
-- include tasks/countEnd
-- include tasks/endTask
-- include redis/fields
-- include tasks/publishOutcome
local key, stops = KEYS[1], ARGV[4]
local task = read_fields(key, 'state', 'outcome', 'group', 'owner', 'call', 'answers', 'callbacks')
local state, group = task.state, task.group or ''
if state == 'done' or state == 'dead_lettered' then return {state, ''} end
if state == 'running' and task.outcome == 'complete' then return {'done', ''} end
if stops ~= '' then
  redis.call('HSET', key, 'stop', 1)
  redis.call('PUBLISH', stops, ARGV[3])
end
if state == 'canceled' then return {'already', group} end
-- In case this process crashes before it tells the group.
if state == 'waiting' and task.group then redis.call('SADD', KEYS[2], ARGV[3]) end
redis.call('HDEL', key, 'owner', 'lease_until', 'outcome', 'outcome_data', 'released', 'envelope')
publish_outcome(ARGV[2], state, task.owner, {'cancel', ARGV[3], '0', ''})
end_task(key, task, 'canceled', ARGV[1])
-- The message of a retry comes back, and is counted then.
if state == 'waiting' then count_end(task, ARGV[3], 'canceled') end
return {'canceled', group}

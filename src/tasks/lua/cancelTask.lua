-- Cancels a task, unless it has ended.
--
-- KEYS: the task hash, `Keys.pendingOutcomes`, `Keys.ends`
-- ARGV:
--   1. TTL of the canceled record (ms)
--   2. the `Keys.outcomes` channel
--   3. task key
--   4. the `Keys.stops` channel to stop a running execution too, else ''
--   5. 1 to do nothing if the task has no record, else 0
-- Reply:
--   1. `canceled`, `already` (canceled before), `done`, `dead_lettered` or `unknown`
--   2. the task's group membership ('' for none, or if the task is done or dead-lettered)
--   3. the groups that the task fanned out
-- include tasks/countEnd
-- include tasks/endTask
-- include redis/fields
-- include tasks/publishOutcome
local key, stops = KEYS[1], ARGV[4]
local task = read_fields(key, 'state', 'outcome', 'group', 'owner', 'call', 'answers', 'callbacks', 'child_groups', 'retry_id')
local state, group, groups = task.state, task.group or '', task.child_groups or ''
if not state and ARGV[5] == '1' then return {'unknown'} end
if state == 'done' or state == 'dead_lettered' then return {state, '', groups} end
if state == 'running' and task.outcome == 'complete' then return {'done', '', groups} end
if stops ~= '' then
  redis.call('HSET', key, 'stop', 1)
  redis.call('PUBLISH', stops, ARGV[3])
end
if state == 'canceled' then return {'already', group, groups} end
-- The caller normally reports the cancellation to the task's fan-out group, but it may crash first. As a fallback, add
-- the task to the set of pending outcomes. The queue's consumers poll that set.
if state == 'waiting' and task.group then redis.call('SADD', KEYS[2], ARGV[3]) end
redis.call('HDEL', key, 'owner', 'lease_until', 'outcome', 'outcome_data', 'released', 'envelope')
publish_outcome(ARGV[2], state, task.owner, {'cancel', ARGV[3], '0', ''})
end_task(key, task, 'canceled', ARGV[1])
if state == 'retrying' and task.retry_id then
  local queue = string.match(key, '^.*}')
  redis.call('ZREM', queue .. ':retries', ARGV[3])
  redis.call('ZREM', queue .. ':retrying', task.retry_id)
  redis.call('DEL', queue .. ':retry-copy:' .. task.retry_id)
end
-- Count the cancellation in the queue's metrics only if the task is in the `waiting` state. For a retrying task, the
-- consumer counts it when the retry message arrives.
if state == 'waiting' then count_end(task, ARGV[3], 'canceled') end
return {'canceled', group, groups}

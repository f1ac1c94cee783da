-- Cancels a task, unless it has ended.
--
-- KEYS: the task hash; the set of pending outcomes of its queue; those of shared/countEnd.
-- ARGV: how long the cancel is remembered (ms); channel of outcomes; task key; channel of stops, if an execution that
--   works on the task must stop, too (else ''); 1 to do nothing when the task is not known (else 0).
-- Reply: canceled | already | done | dead_lettered | unknown; then its group membership, '' for none and when the task
--   had ended; then the groups that it fanned out.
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
-- In case this process crashes before it tells the group.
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
-- The message of a retry comes back, and is counted then.
if state == 'waiting' then count_end(task, ARGV[3], 'canceled') end
return {'canceled', group, groups}

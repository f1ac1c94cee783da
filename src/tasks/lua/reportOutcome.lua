-- Records a task's outcome: either an explicit report from a node, or the end of the execution (`ended`).
--
-- - `complete` is accepted even from a run that has lost the lease. The first explicit result is stored even if the
--   task is already done (see `shared/result.lua`).
-- - Other explicit outcomes need the current fencing token, and the first one wins.
-- - An explicit outcome takes precedence over the end of the execution.
-- - An execution that succeeds after losing the lease counts as `complete`, with three exceptions:
--   - The task was cancelled.
--   - The task record lists the run in `not_done` (see `shared/notDone.lua`).
--   - The task record is newer than the run, because of a replay or data loss. The run's `not_done` entry may then be
--     lost, and running the task twice is safer than skipping it.
-- - Nothing changes if the key has been reused by a task with different content.
--
-- KEYS: the task hash, `Keys.pendingOutcomes`, `Keys.ends`
-- ARGV:
--   1. outcome
--   2. outcome data (JSON, or '')
--   3. fencing token
--   4. first digits of the fingerprint
--   5. task key
--   6. the `Keys.outcomes` channel
--   7. minimum TTL of a finished record (ms)
--   8. 1 if the execution succeeded, else 0
--   9. the result to store if the task is already complete ('' for none)
--   10. 1 to delete the task's cached LLM responses when the outcome is recorded, else 0
--   11. the output of a successful execution ('' if not reported, `none` for no items)
-- Reply:
--   1. `recorded`, `already`, `stale` (the run no longer owns the task) or `other` (the key was reused)
--   2. the task's previous state, or the earlier outcome if one is still unsettled
--   3. the task's group membership, if this call finished the task or it was already done
-- include conversations/occupancy
-- include tasks/countEnd
-- include tasks/endTask
-- include redis/fields
-- include redis/fingerprint
-- include tasks/history
-- include tasks/notDone
-- include tasks/publishOutcome
-- include tasks/result
local key, outcome, data, fence, digits, task_key = KEYS[1], ARGV[1], ARGV[2], ARGV[3], ARGV[4], ARGV[5]
local ended_well, output = ARGV[8] == '1', ARGV[11] or ''
local task = read_fields(key, 'state', 'fence', 'outcome', 'fingerprint', 'group', 'reason', 'owner', 'not_done', 'first_seen', 'call',
  'answers', 'retry_id', 'callbacks', 'occupied', 'result_source')
local state, group = task.state or '', task.group or ''
if is_other_content(task, digits) then return {'other', state} end
local is_current = (state == 'running' or state == 'waiting') and task.fence == fence
-- The execution has ended, so unblock its conversation. The trigger does this too, but may have crashed.
if outcome == 'ended' and task.occupied and vacate(key, fence) then wake_waiters(key, task) end

if outcome == 'ended' and not is_current then
  local is_known = tonumber(fence) >= 1000 * (tonumber(task.first_seen) or 0)
  local counts = ended_well and state ~= '' and state ~= 'canceled' and is_known and not is_not_done(task, fence)
  if not counts then return {'stale', state} end
end
if outcome == 'complete' or (outcome == 'ended' and not is_current) then
  -- If Redis lost the task record, restore its fingerprint (content hash). Without a fingerprint, a different task that
  -- later reuses the idempotency key would count as already done.
  set_fingerprint(key, task, digits)
  if state == 'done' or (state == 'running' and task.outcome == 'complete') then
    -- The task is already complete, but accept a late result: it may come from a sub-workflow that outlived the main
    -- execution.
    local is_taken = false
    if ARGV[9] ~= '' then
      if task.result_source then redis.call('HDEL', key, 'result', 'result_source') end
      is_taken = redis.call('HSETNX', key, 'result', ARGV[9]) == 1
    elseif output ~= '' and task.result_source == 'missing' then
      set_automatic_result(key, output)
      is_taken = true
    end
    return {is_taken and 'recorded' or 'already', state == 'done' and state or 'complete', state == 'done' and group or ''}
  end
  redis.call('HDEL', key, 'output')
  if data ~= '' and outcome == 'complete' then redis.call('HSET', key, 'result', data) end
  if output ~= '' then set_automatic_result(key, output) end
  if state == 'running' then
    redis.call('HSET', key, 'outcome', 'complete')
    redis.call('HDEL', key, 'outcome_data')
    publish_outcome(ARGV[6], state, task.owner, {'complete', task_key, fence, ''})
    return {'recorded', state}
  end
  -- Add the task to the pending outcomes, so that a trigger updates its group if the caller crashes before doing so.
  if state == 'waiting' and task.group then redis.call('SADD', KEYS[2], task_key) end
  if state == 'dead_lettered' then add_note(key, 'dead-lettered: ' .. (task.reason or ''), true) end
  redis.call('HDEL', key, 'outcome', 'outcome_data', 'envelope', 'failure', 'reason', 'error')
  end_task(key, task, 'done', ARGV[7])
  count_end(task, task_key, 'done')
  return {'recorded', state, group}
end

if not is_current then return {'stale', state} end
-- The first outcome wins, except that `ended` may be overwritten. A pause at a Wait node also reports `ended`, and the
-- execution may resume before the trigger has processed that report.
if task.outcome and task.outcome ~= 'ended' then return {'already', task.outcome} end
redis.call('HSET', key, 'outcome', outcome, 'outcome_data', data)
-- Delete the cached LLM responses atomically with the outcome, or an immediate retry could still reuse them.
if ARGV[10] == '1' then delete_responses(key, task) end
if output ~= '' then redis.call('HSET', key, 'output', output) end
if outcome ~= 'ended' then
  mark_not_done(key, task, fence)
  redis.call('HDEL', key, 'output')
end
if state == 'waiting' then redis.call('SADD', KEYS[2], task_key) end
publish_outcome(ARGV[6], state, task.owner, {outcome, task_key, fence, data})
return {'recorded', state}

-- Records the outcome of a task that a node reports, or the end of its execution. The first Complete counts, also from
-- a run that no longer owns the task, and the first result, also for a task that is done (see shared/result). Every
-- other outcome needs the current fence, and the first one counts. Nothing changes a task that has another fingerprint
-- by now.
--
-- An outcome that a node reported has precedence over the end of its execution. An execution that ended well after its
-- run lost the task counts like a Complete, unless the task was canceled, or the run is marked as not done. It does not
-- count either when the run is older than what Redis knows, after a replay or a loss of data: a mark may be lost, and
-- the task had better run once more than never.
--
-- KEYS: the task hash; the set of pending outcomes of its queue; those of shared/countEnd. All with one hash tag.
-- ARGV: outcome (`ended` for the end of an execution), its data (JSON, ''), fence, first digits of the fingerprint,
--   task key, channel of outcomes, how long an end is remembered (ms), 1 for an execution that ended well (else 0),
--   the result of a Complete that comes after another one or after the end of the task ('' for none),
--   1 to delete the task's stored LLM responses when the outcome is recorded (else 0), the automatic result of an
--   execution that ended well ('' when it has none to report, `none` for no items).
-- Reply: recorded | already | stale (the run no longer owns the task) | other (the key belongs to other work by now);
--   then the state of the task, or for `already` the outcome that counts and is not settled yet; then its place in a
--   group when this ended it, or when it was done (else '').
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
-- The trigger that started the run of a conversation would report this too, but it may have crashed.
if outcome == 'ended' and task.occupied and vacate(key, fence) then wake_waiters(key, task) end

if outcome == 'ended' and not is_current then
  local is_known = tonumber(fence) >= 1000 * (tonumber(task.first_seen) or 0)
  local counts = ended_well and state ~= '' and state ~= 'canceled' and is_known and not is_not_done(task, fence)
  if not counts then return {'stale', state} end
end
if outcome == 'complete' or (outcome == 'ended' and not is_current) then
  -- Redis may have lost the record. Without a fingerprint the end would apply to any content that follows.
  set_fingerprint(key, task, digits)
  if state == 'done' or (state == 'running' and task.outcome == 'complete') then
    -- The execution may have ended before a sub-workflow that it did not wait for.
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
  -- In case this process crashes before it tells the group.
  if state == 'waiting' and task.group then redis.call('SADD', KEYS[2], task_key) end
  if state == 'dead_lettered' then add_note(key, 'dead-lettered: ' .. (task.reason or ''), true) end
  redis.call('HDEL', key, 'outcome', 'outcome_data', 'envelope', 'failure', 'reason', 'error')
  end_task(key, task, 'done', ARGV[7])
  count_end(task, task_key, 'done')
  return {'recorded', state, group}
end

if not is_current then return {'stale', state} end
-- An execution that stopped at a Wait node may have continued before that is settled.
if task.outcome and task.outcome ~= 'ended' then return {'already', task.outcome} end
redis.call('HSET', key, 'outcome', outcome, 'outcome_data', data)
-- In the same step, because the next attempt may start at once.
if ARGV[10] == '1' then delete_responses(key, task) end
if output ~= '' then redis.call('HSET', key, 'output', output) end
if outcome ~= 'ended' then
  mark_not_done(key, task, fence)
  redis.call('HDEL', key, 'output')
end
if state == 'waiting' then redis.call('SADD', KEYS[2], task_key) end
publish_outcome(ARGV[6], state, task.owner, {outcome, task_key, fence, data})
return {'recorded', state}

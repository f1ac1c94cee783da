-- Marks tasks as done. A success counts even if the run has lost its lease, so an outdated fencing token is accepted.
--
-- KEY.tasks: all with the same hash tag
-- ARG.ttlMs: minimum TTL of the finished record
-- ARG.notReported: placeholder result for an execution that has not reported its output; nil if no output is expected
-- ARG.finishes: packed, for each task: fencing token, fingerprint, the outcome to apply (`ended` if the execution just
--   finished), message ID
-- Reply, for each task one of:
--   - `done`: the success was recorded
--   - `already`: the task was done before
--   - `other`: the key has been reused by a task with different content
--   - `outcome_pending`: a node has reported another outcome, such as a failure. The caller must apply that outcome
--     instead of the success
--   - `outcome_settled`: the success is ignored, because another outcome was already applied, the execution skipped
--     the task, or a Cancel has asked to end the execution
-- include base/redis/endTask
-- include base/redis/fingerprint
-- include engine/tasks/records/history
-- include engine/tasks/lifecycle/messageName
-- include engine/tasks/records/notDone
-- include engine/tasks/records/result
local replies, at = {}, ARG.finishes
for i, key in ipairs(KEY.tasks) do
  local fence, fingerprint, is_end, message_id = ARGV[at], ARGV[at + 1], ARGV[at + 2] == 'ended', ARGV[at + 3]
  at = at + 4
  local task = read_for_end(key, 'fingerprint', 'fence', 'outcome', 'not_done', 'reason', 'past', 'output', 'stopped_fence')
  local outcome = task.outcome
  local is_other = is_other_content(task, fingerprint)
  if is_other and is_end and is_not_done(task, fence) then
    replies[i] = 'outcome_settled'
  elseif is_other then
    -- The record now belongs to a different task, which has reused the idempotency key. Add our task's message to the
    -- record's `past` list. If the message is redelivered, it is then recognised as a duplicate.
    local name, past = name_of(message_id, fingerprint), task.past and task.past .. '\n' or ''
    if not string.find(past, name, 1, true) then redis.call('HSET', key, 'past', past .. name) end
    replies[i] = 'other'
  elseif task.state == 'done' then
    set_fingerprint(key, task, fingerprint)
    extend_ttl(key, ARG.ttlMs)
    replies[i] = 'already'
  elseif is_end and task.state == 'running' and task.fence == fence and outcome and outcome ~= 'complete' and outcome ~= 'ended' then
    replies[i] = 'outcome_pending'
  elseif is_stopped(task, fence) or is_end and outcome ~= 'complete' and is_not_done(task, fence) then
    replies[i] = 'outcome_settled'
  else
    if not task.state then redis.call('HSET', key, 'fence', fence, 'id', message_id) end
    set_fingerprint(key, task, fingerprint)
    if task.state == 'dead_lettered' then add_note(key, 'dead-lettered: ' .. (task.reason or ''), true) end
    redis.call('HDEL', key, 'owner', 'lease_until', 'released', 'envelope', 'idle')
    if outcome or task.output then redis.call('HDEL', key, 'outcome', 'outcome_data', 'output') end
    if task.state ~= 'running' then redis.call('HDEL', key, 'failure', 'reason', 'error') end
    if task.output then
      set_automatic_result(key, task.output)
    elseif is_end and outcome ~= 'complete' and ARG.notReported then
      redis.call('HSET', key, 'result', ARG.notReported, 'result_source', 'missing')
    end
    end_task(key, 'done', {ttl = ARG.ttlMs, task = task})
    replies[i] = 'done'
  end
end
return replies

-- Leases a waiting task so that the caller can settle its reported outcome. The task's message is out of reach in the
-- delay queues, so the caller gets a stored copy, `envelope`.
--
-- If the caller crashes while settling the task, RabbitMQ has no delivery to requeue. Another process then uses this
-- script to take over.
--
-- ARG.isCounted: the task has been counted in its group
-- Reply: one of the lists below. `attempt_info` stands for four values, as in `acquireLease.lua`.
--
-- | reply | meaning |
-- |---|---|
-- | outcome_pending envelope fence outcome outcome_data attempt_info | settle this outcome |
-- | retry_unpublished envelope retry_id delay_ms attempt_info | publish the retry again |
-- | dead_letter_unpublished envelope dead_id reason failure | publish the dead letter again |
-- | count group ttl_ms | the task has ended; apply the effects of its end |
-- | lease_held | another process is settling the task |
-- | nothing | the task is settled, and was removed from the set |
-- include engine/tasks/lifecycle/attemptInfo
-- include base/redis/fields
local task = read_fields(KEY.task, 'state', 'fence', 'outcome', 'outcome_data', 'envelope', 'lease_until', 'attempts',
  'snoozes', 'first_seen', 'published', 'retry_id', 'retry_at', 'dead_id', 'reason', 'failure', 'group', 'snoozed_at')
local state, envelope = task.state, task.envelope
local has_outcome = task.outcome and (state == 'waiting' or state == 'running')
local is_unpublished = task.published == '0' and (state == 'retrying' or state == 'dead_lettered')
if not envelope or not (has_outcome or is_unpublished) then
  local has_ended = state == 'done' or state == 'dead_lettered' or state == 'canceled'
  if has_ended and task.group and not ARG.isCounted then return {'count', task.group, redis.call('PTTL', KEY.task)} end
  redis.call('SREM', KEY.pendingOutcomes, ARG.taskKey)
  return {'nothing'}
end
if state ~= 'waiting' and (tonumber(task.lease_until) or 0) > now_ms then return {'lease_held'} end
if state == 'dead_lettered' then return {'dead_letter_unpublished', envelope, task.dead_id, task.reason, task.failure} end
if state == 'retrying' then
  local delay_ms = math.max(0, (tonumber(task.retry_at) or 0) - now_ms)
  return {'retry_unpublished', envelope, task.retry_id, int(delay_ms), attempt_info(task)}
end
-- Keep the fencing token unchanged. The execution may only have paused at another Wait node, and will then need the
-- same token to report its outcome.
redis.call('HSET', KEY.task, 'state', 'running', 'owner', ARG.owner, 'lease_until', int(now_ms + ARG.leaseMs))
return {'outcome_pending', envelope, task.fence, task.outcome, task.outcome_data or '', attempt_info(task)}

-- Renews leases. An expired lease is renewed too, unless another run has taken the task over.
--
-- KEY.tasks: all with the same hash tag
-- ARG.ttlMs: how long the record outlives the lease
-- Reply: for each task a status, the reported outcome (or '') and that outcome's data (or ''). The status is one of:
--   - `renewed`
--   - `idle`: renewed, but the batch execution that ran the task has failed
--   - `silent`: renewed, but the heartbeat of the execution's process is overdue
--   - `restored`: Redis had lost the record, which was recreated
--   - `lost`: the caller no longer holds the lease
-- include base/redis/fields
-- include base/redis/fingerprint
-- include base/redis/lease
local replies = {}
for i, key in ipairs(KEY.tasks) do
  local lease = ARG.leases[i]
  local task = read_fields(key, 'state', 'fence', 'outcome', 'released', 'outcome_data', 'lease_until', 'idle', 'execution',
    'heard_until', 'fingerprint')
  local result, outcome = 'lost', task.outcome or ''
  if not task.state then
    redis.call('HSET', key, 'state', 'running', 'fence', lease.fence, 'owner', lease.owner, 'lease_until', int(now_ms + ARG.leaseMs),
      'id', lease.messageId, 'fingerprint', lease.fingerprint, 'attempts', 0, 'crashes', 0,
      'first_seen', int(math.floor(lease.fence / 1000)))
    extend_ttl(key, ARG.ttlMs + ARG.leaseMs)
    result = 'restored'
  elseif is_other_content(task, lease.fingerprint) then
    -- A different task has reused the key, so the stored outcome does not belong to this lease.
    outcome = ''
  elseif task.state == 'running' and task.fence == lease.fence and not task.released then
    lengthen_lease(key, task, ARG.leaseMs)
    extend_ttl(key, ARG.ttlMs + ARG.leaseMs)
    result = 'renewed'
    if task.execution then
      local is_silent = task.heard_until and tonumber(task.heard_until) < now_ms
      result = task.idle and 'idle' or is_silent and 'silent' or result
    end
  elseif task.state == 'done' or task.state == 'canceled' then
    set_fingerprint(key, task, lease.fingerprint)
    outcome = task.state == 'done' and 'complete' or 'cancel'
  end
  replies[i] = {result, outcome, task.outcome_data or ''}
end
return replies

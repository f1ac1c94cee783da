-- `end_run(key, task, fence, fingerprint, settled, ttl)`: what scheduleRetry and recordDeadLetter have in common.
-- Checks that a run still decides about its task, and removes its lease. `settled` is the outcome that the run settles,
-- `ended` for the end of its execution. Returns nil, or why the run decides nothing:
--
-- | reply | meaning |
-- |---|---|
-- | done | a success was recorded, maybe just now |
-- | canceled | the task was canceled |
-- | lease_lost | another run has the lease, or the key belongs to other work by now |
-- | outcome_pending | a node reported an outcome, which has precedence over the end of the execution |
-- include tasks/endTask
-- include redis/fields
-- include redis/fingerprint
local function end_run(key, task, fence, fingerprint, settled, ttl)
  local state, outcome = task.state, task.outcome
  if is_other_content(task, fingerprint) then return 'lease_lost' end
  if state == 'done' or state == 'canceled' then
    set_fingerprint(key, task, fingerprint)
    return state
  end
  if state and (state ~= 'running' or task.fence ~= fence) then return 'lease_lost' end
  if settled == 'ended' and outcome and outcome ~= 'complete' and outcome ~= settled then return 'outcome_pending' end
  redis.call('HDEL', key, 'owner', 'outcome', 'outcome_data', 'released', 'idle', 'timed_out')
  -- After a Wait node the envelope stays until the next message is published: no delivery would bring the task back.
  if not task.envelope or outcome == 'complete' then redis.call('HDEL', key, 'lease_until', 'envelope') end
  if outcome ~= 'complete' then return nil end
  end_task(key, task, 'done', ttl)
  return 'done'
end

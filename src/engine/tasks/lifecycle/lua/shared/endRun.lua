-- `end_run` checks that a run still owns its task, and removes the lease. `scheduleRetry.lua` and
-- `recordDeadLetter.lua` both call it.
--
-- `settled` says why the run is ending. It is the outcome that a node reported, or `ended` if the execution finished.
--
-- Returns nil if the caller may retry or dead-letter the task. Any other result tells the caller to stop:
--
-- | result | meaning |
-- |---|---|
-- | done | the task has succeeded; it was marked as done earlier or by this call |
-- | canceled | the task was canceled |
-- | lease_lost | another run holds the lease, or a different task has reused the key |
-- | outcome_pending | a node reported an outcome, which must be applied instead of the execution's result |
-- include base/redis/endTask
-- include base/redis/fields
-- include base/redis/fingerprint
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
  -- After a Wait node, keep `envelope` (the copy of the message) until the retry or dead letter is published. There is
  -- no unacked delivery from which the task could be recovered after a crash.
  if not task.envelope or outcome == 'complete' then redis.call('HDEL', key, 'lease_until', 'envelope') end
  if outcome ~= 'complete' then return nil end
  end_task(key, 'done', {ttl = ttl})
  return 'done'
end

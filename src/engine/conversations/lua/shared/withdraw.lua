-- `withdraw(key)` cancels a conversation's task so that a new task can process the same messages (restart mode).
-- The cancelled task sends no callbacks; the new task sends them instead.
-- include base/redis/endTask
local function withdraw(key)
  local recipients = cjson.decode(redis.call('HGET', key, 'callbacks') or '{}')
  for recipient in pairs(recipients) do recipients[recipient] = 'passed on' end
  if next(recipients) then redis.call('HSET', key, 'callbacks', cjson.encode(recipients)) end
  redis.call('HSET', key, 'withdrawn', 1)
  redis.call('HDEL', key, 'owner', 'lease_until', 'outcome', 'outcome_data', 'released', 'idle', 'withdrawing')
  end_task(key, 'canceled', {wakes_later = true})
end

-- Whether a conversation's task can safely restart. It cannot if it has completed, has sent other tasks (they would be
-- sent twice), or has been at a Wait node (it may have asked a person for input).
local function can_start_again(key)
  local run = read_fields(key, 'child_groups', 'delegated_to', 'waited', 'outcome')
  return not (run.child_groups or run.delegated_to or run.waited or run.outcome == 'complete')
end

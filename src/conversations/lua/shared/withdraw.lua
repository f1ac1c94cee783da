-- `withdraw(key)` cancels a run whose messages start again in another run. That run sends their callbacks.
-- include redis/clock
-- include redis/fields
local function withdraw(key)
  local run = read_fields(key, 'callbacks', 'answers')
  redis.call('HSET', key, 'state', 'canceled', 'ended', int(now_ms), 'withdrawn', 1)
  redis.call('HDEL', key, 'owner', 'lease_until', 'outcome', 'outcome_data', 'released', 'idle', 'answers', 'withdrawing')
  if run.answers then redis.call('DEL', run.answers) end
  if not run.callbacks then return end
  local recipients = cjson.decode(run.callbacks)
  for recipient in pairs(recipients) do recipients[recipient] = 'passed on' end
  redis.call('HSET', key, 'callbacks', cjson.encode(recipients))
end

-- A run that has sent tasks to others would send them twice, and one that has waited may have asked a person.
local function can_start_again(key)
  local run = read_fields(key, 'child_groups', 'delegated_to', 'waited', 'outcome')
  return not (run.child_groups or run.delegated_to or run.waited or run.outcome == 'complete')
end

-- `cancel_record(key, ttl)` ends a task as canceled, and removes its lease.
-- include redis/endTask
local function cancel_record(key, ttl)
  redis.call('HDEL', key, 'owner', 'lease_until', 'outcome', 'outcome_data', 'released', 'envelope')
  end_task(key, 'canceled', {ttl = ttl})
end

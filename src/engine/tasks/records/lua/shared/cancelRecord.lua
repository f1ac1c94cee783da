-- `cancel_record(key, ttl)` ends a task as canceled, and removes its lease.
-- `date_cancel(key, date)` stores a `CancelDate`, which decides whether a later message is a resend.
-- include base/redis/endTask
local function date_cancel(key, date)
  redis.call('HDEL', key, 'canceled_by', 'resendable')
  redis.call('HSET', key, 'canceled_at', int(date.at))
  if date.by then redis.call('HSET', key, 'canceled_by', date.by) end
  if date.allowsResend then redis.call('HSET', key, 'resendable', 1) end
end
local function cancel_record(key, ttl)
  redis.call('HDEL', key, 'owner', 'lease_until', 'outcome', 'outcome_data', 'released', 'envelope')
  end_task(key, 'canceled', {ttl = ttl})
end

-- `lengthen_lease(key, task, ms)` extends a running task's lease to at least `ms` from now, and returns its expiry. It
-- never shortens a lease, because a workflow node may have requested a longer one. `task` must include `lease_until`.
-- include base/redis/clock
local function lengthen_lease(key, task, ms)
  local lease_until = int(math.max(tonumber(task.lease_until) or 0, now_ms + ms))
  redis.call('HSET', key, 'lease_until', lease_until)
  return lease_until
end
-- Records a heartbeat from the process that runs the task's execution. Heartbeats are sent three times per lease
-- duration (`ms`). If none arrives by `heard_until`, the process is considered dead.
local function record_heartbeat(key, ms)
  redis.call('HSET', key, 'heard_until', int(now_ms + 8 * ms))
end

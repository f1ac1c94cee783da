-- `lengthen_lease(key, task, ms)` lets the lease of a running task last for `ms` from now at least, and returns its end.
-- It never shortens one, because a node may have asked for a longer lease. The task needs its field `lease_until`.
-- include redis/clock
local function lengthen_lease(key, task, ms)
  local lease_until = int(math.max(tonumber(task.lease_until) or 0, now_ms + ms))
  redis.call('HSET', key, 'lease_until', lease_until)
  return lease_until
end
-- `record_heartbeat(key, ms)`: the process that runs the execution of a task renews the lease every third of `ms`. If it
-- is not heard of until `heard_until`, it has vanished.
local function record_heartbeat(key, ms)
  redis.call('HSET', key, 'heard_until', int(now_ms + 8 * ms))
end

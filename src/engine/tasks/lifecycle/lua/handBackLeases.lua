-- Releases the leases of a consumer that is shutting down, so that the shutdown is not mistaken for a crash:
--   - A task that no execution has started becomes available at once.
--   - A task that runs in this process becomes available when the process exits.
--   - A task whose execution continues, for example in another process, keeps its lease.
--
-- KEY.tasks: all with the same hash tag
-- ARG.endsInMs: the time until this process exits; nil if the executions continue
-- Reply: for each task 1 if the lease was released, else 0
-- include base/redis/clock
-- include base/redis/fields
local replies = {}
for i, key in ipairs(KEY.tasks) do
  local task = read_fields(key, 'state', 'fence', 'idle', 'lease_until')
  replies[i] = 0
  if task.state == 'running' and task.fence == ARG.fences[i] and (task.idle or ARG.endsInMs) then
    local lease_until = math.min(tonumber(task.lease_until) or 0, now_ms + (task.idle and 0 or ARG.endsInMs))
    redis.call('HSET', key, 'lease_until', int(lease_until), 'released', 1)
    replies[i] = 1
  end
end
return replies

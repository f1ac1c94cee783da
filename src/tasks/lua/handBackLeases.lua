-- A consumer closes while it holds leases. A task that no execution has started is free at once. One that runs in
-- another process keeps its lease. One that runs in this process, which ends soon, is free a moment later, and the next
-- run counts no crash.
--
-- KEYS: the task hash of each lease, all with one hash tag. ARGV: ms until this process ends ('' when its runs
--   continue); the fence of each.
-- Reply: for each key 1 when the lease was given back, else 0.
-- include redis/clock
-- include redis/fields
local ends_in = ARGV[1]
local replies = {}
for i, key in ipairs(KEYS) do
  local task = read_fields(key, 'state', 'fence', 'idle', 'lease_until')
  replies[i] = 0
  if task.state == 'running' and task.fence == ARGV[i + 1] and (task.idle or ends_in ~= '') then
    local lease_until = math.min(tonumber(task.lease_until) or 0, now_ms + (task.idle and 0 or tonumber(ends_in)))
    redis.call('HSET', key, 'lease_until', int(lease_until), 'released', 1)
    replies[i] = 1
  end
end
return replies

-- An execution starts with tasks. Those that still belong to its run are leased to it.
--
-- KEYS: the task hash of each delivery, all with one hash tag.
-- ARGV: lease ms; id of the execution; then two for each key: fence, first digits of the fingerprint.
-- Reply: for each key 1, or 0 when the task has ended or belongs to another run by now. A task that Redis has lost
--   still belongs to it.
-- include redis/fields
-- include redis/fingerprint
-- include redis/lease
-- include tasks/notDone
local lease_ms, execution = tonumber(ARGV[1]), ARGV[2]
local replies = {}
for i, key in ipairs(KEYS) do
  local fence, digits = ARGV[i * 2 + 1], ARGV[i * 2 + 2]
  local task = read_fields(key, 'state', 'fence', 'fingerprint', 'outcome', 'lease_until', 'not_done')
  if not task.state then
    replies[i] = 1
  elseif task.state == 'running' and task.fence == fence and not task.outcome and not is_other_content(task, digits) then
    lengthen_lease(key, task, lease_ms)
    redis.call('HSET', key, 'execution', execution, 'tasks', #KEYS, 'began', int(now_ms))
    redis.call('HDEL', key, 'idle', 'released')
    record_heartbeat(key, lease_ms)
    replies[i] = 1
  else
    -- The execution skips this task. It will end well, and that must not count as the end of the task.
    mark_not_done(key, task, fence)
    replies[i] = 0
  end
end
return replies

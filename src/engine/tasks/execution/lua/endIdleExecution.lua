-- Marks the tasks of a failed batch execution as idle (no execution is working on them). No outcome is recorded,
-- because it is unknown which task caused the failure.
--
-- Reply: 1
-- include base/redis/fields
for i, key in ipairs(KEY.tasks) do
  local task = read_fields(key, 'state', 'fence')
  if task.state == 'running' and task.fence == ARG.fences[i] then redis.call('HSET', key, 'idle', 1) end
end
return 1

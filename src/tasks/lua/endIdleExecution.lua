-- An execution with several tasks failed. Its failure decides none of them: no execution works on them until they run
-- again.
--
-- KEYS: the task hash of each. ARGV: the fence of each. Reply: 1.
-- include redis/fields
for i, key in ipairs(KEYS) do
  local task = read_fields(key, 'state', 'fence')
  if task.state == 'running' and task.fence == ARGV[i] then redis.call('HSET', key, 'idle', 1) end
end
return 1

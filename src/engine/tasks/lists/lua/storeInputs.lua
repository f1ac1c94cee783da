-- Stores the input excerpts and titles of tasks. Skips a task whose key has since been reused for different content.
--
-- KEY.tasks: all with the same hash tag
-- ARG.entries: one for each task. A task keeps its current title if `title` is nil.
-- Reply: 1
-- include base/redis/fingerprint
-- include engine/tasks/lists/inputs
local excerpts, expiries, last, task = {}, {}, 0, {}
for i, key in ipairs(KEY.tasks) do
  local entry = ARG.entries[i]
  task.state, task.ended, task.fingerprint = unpack(redis.call('HMGET', key, 'state', 'ended', 'fingerprint'))
  if task.state and not is_other_content(task, entry.fingerprint) then
    if entry.title then redis.call('HSET', key, 'title', entry.title) end
    excerpts[last + 1], excerpts[last + 2] = entry.key, entry.json
    expiries[last + 1], expiries[last + 2] = input_expiry(task.state, task.ended), entry.key
    last = last + 2
  end
end
if last > 0 then
  redis.call('HSET', KEY.inputs, unpack(excerpts))
  redis.call('ZADD', KEY.inputOrder, unpack(expiries))
end
trim_inputs(KEY.inputs, KEY.inputOrder)
return 1

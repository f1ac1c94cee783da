-- Stores the input excerpts and titles of tasks. Skips a task whose key has since been reused for different content.
--
-- KEY.tasks: all with the same hash tag
-- ARG.entries: one for each task. A task keeps its current title if `title` is nil.
-- Reply: 1
-- include redis/fields
-- include redis/fingerprint
-- include tasks/inputs
for i, key in ipairs(KEY.tasks) do
  local entry = ARG.entries[i]
  local task = read_fields(key, 'state', 'ended', 'fingerprint')
  if task.state and not is_other_content(task, entry.fingerprint) then
    if entry.title then redis.call('HSET', key, 'title', entry.title) end
    redis.call('HSET', KEY.inputs, entry.key, entry.json)
    redis.call('ZADD', KEY.inputOrder, 0, entry.key)
    rank_input(KEY.inputOrder, entry.key, task.state, task.ended)
  end
end
trim_inputs(KEY.inputs, KEY.inputOrder)
return 1

-- A task's `result` comes from the first of these sources that is available:
--   1. explicit: reported by a node (`result_source` is unset)
--   2. `automatic`: the output of the workflow's last node
--   3. `missing`: a placeholder saying that no output was reported
-- An automatic result stays in the `output` field until the task is done. The task could fail before then, and must not
-- have a result in that case.
--
-- `set_automatic_result(key, output)` stores an automatic result. `output` is `none` if the last node returned no
-- items.
local function set_automatic_result(key, output)
  if output == 'none' then redis.call('HDEL', key, 'result') else redis.call('HSET', key, 'result', output) end
  redis.call('HSET', key, 'result_source', 'automatic')
end

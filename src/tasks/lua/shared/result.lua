-- The field `result` is an explicit result unless `result_source` says `automatic` (the output of the last node) or
-- `missing` (a stub that says that no output was reported). An explicit result replaces both, and an output replaces the
-- stub. An output waits in the field `output` until its task is done, so that a task that fails after all has no result.
--
-- `set_automatic_result(key, output)` stores an output, which is `none` if the last node returned no items.
local function set_automatic_result(key, output)
  if output == 'none' then redis.call('HDEL', key, 'result') else redis.call('HSET', key, 'result', output) end
  redis.call('HSET', key, 'result_source', 'automatic')
end

-- Helpers that record the outcome of a callback:
-- - `record_result(callback, result)` stores the result in the task hash. It ignores an outdated callback, whose task
--   has since run and ended again.
-- - `give_up(counts, callback, reason, problem)` records that the callback was abandoned, and counts it for alerts.
-- include base/redis/clock
local function record_result(callback, result)
  if not callback.task then return end
  local notified = cjson.decode(redis.call('HGET', callback.task, 'callbacks') or '{}')
  if string.match(notified[callback.to] or '', '^%d*') ~= callback.ended then return end
  notified[callback.to] = callback.ended .. ' ' .. result
  redis.call('HSET', callback.task, 'callbacks', cjson.encode(notified))
end

local function give_up(counts, callback, reason, problem)
  record_result(callback, 'given up: ' .. problem)
  redis.call('HINCRBY', counts, 'callbacks_failed:' .. reason, 1)
  redis.call('HSET', counts, 'callbacks_failed_at', int(now_ms))
end

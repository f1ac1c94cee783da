-- Whoever sent a task may be called back when it has ended. The field `callbacks` of the task is a JSON object: by
-- `<address> <task_id>` the end that was told (ms since 1970; '' before one), then what came of it; or `passed on`, when
-- another task calls them instead.
--
-- `schedule_callbacks(key, callbacks)` makes the calls due for the current end of a task, each once. A call has the facts of that
-- end, because the task may run again or be forgotten before the receiver answers.
-- include redis/clock
-- include redis/fields
local CALLBACK_TTL_MS = 90 * 86400000
local function schedule_callbacks(key, callbacks)
  local call = read_fields(key, 'state', 'ended', 'reason', 'error', 'result', 'used_calls', 'used_input', 'used_cached',
    'used_output', 'used_cost', 'used_unpriced', 'used_shared')
  local due, notified = string.match(key, '^.*}') .. ':callbacks', cjson.decode(callbacks)
  for to, known in pairs(notified) do
    if known ~= 'passed on' and string.match(known, '^%d*') ~= call.ended then
      notified[to] = call.ended
      call.task, call.to = key, to
      redis.call('ZADD', due, int(now_ms), cjson.encode(call))
      extend_ttl(due, CALLBACK_TTL_MS)
      redis.call('PUBLISH', due .. '-due', '')
    end
  end
  redis.call('HSET', key, 'callbacks', cjson.encode(notified))
end

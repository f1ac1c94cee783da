-- The sender of a task may get a callback when the task has ended. The task's field `callbacks` is a JSON object keyed by
-- `<URL> <task_id>`. Each value is the end time that was announced (ms since 1970; '' before the end), followed by the
-- result of the callback; or `passed on`, when another task sends the callback instead.
--
-- `schedule_callbacks(key, callbacks)` makes each callback due once for the current end of a task. The entry is a snapshot
-- of that end, because the task may run again or expire before the receiver responds.
-- include redis/clock
-- include redis/fields
-- include redis/usage
local CALLBACK_TTL_MS = 90 * 86400000
local function schedule_callbacks(key, callbacks)
  local call = read_fields(key, 'state', 'ended', 'reason', 'error', 'result', unpack(USAGE_FIELDS))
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

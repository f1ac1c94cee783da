-- `schedule_callbacks(key, callbacks)` schedules one callback per recipient each time a task ends. Each callback holds
-- a snapshot of the task, because the task may run again or expire before the callback is delivered.
--
-- A task that has fanned out or handed off has no result of its own. Its recipients are passed on to the follow-up task
-- (see `callbackFollowers.ts`).
--
-- The task's `callbacks` field is a JSON object keyed by recipient (`<URL> <task_id>`). Each value is one of:
--   - '': the task has not ended yet
--   - the end time that the callback reports (Unix time in ms), followed by the result of the latest attempt
--   - `passed on`: another task sends the callback instead
-- include base/redis/clock
-- include base/redis/fields
-- include base/redis/usage
local CALLBACK_TTL_MS = 3 * 86400000
local function schedule_callbacks(key, callbacks)
  local call = read_fields(key, 'successor', 'state', 'ended', 'reason', 'error', 'result', unpack(USAGE_FIELDS))
  local queue, notified = string.match(key, '^.*}'), cjson.decode(callbacks)
  local function add(set, entry)
    redis.call('ZADD', queue .. set, int(now_ms), cjson.encode(entry))
    extend_ttl(queue .. set, CALLBACK_TTL_MS)
    redis.call('PUBLISH', queue .. set .. '-due', '')
  end
  for to, known in pairs(notified) do
    if call.successor and known == '' then
      notified[to] = 'passed on'
      add(':callback-followers', {to = to, successor = call.successor, since = int(now_ms)})
    elseif not call.successor and known ~= 'passed on' and string.match(known, '^%d*') ~= call.ended then
      notified[to] = call.ended
      call.task, call.to = key, to
      add(':callbacks', call)
    end
  end
  redis.call('HSET', key, 'callbacks', cjson.encode(notified))
end

-- `attempt_info(task)` returns the next attempt number, the number of snoozes, the task's age (ms), and the time since
-- its first snooze (ms; 0 for none). `task` must include `attempts`, `snoozes`, `first_seen` and `snoozed_at`.
-- include base/redis/clock
local function attempt_info(task)
  return int((tonumber(task.attempts) or 0) + 1), int(tonumber(task.snoozes) or 0),
    int(now_ms - (tonumber(task.first_seen) or now_ms)), int(now_ms - (tonumber(task.snoozed_at) or now_ms))
end

-- `attempt_info(task)` returns the number of the next attempt, the number of snoozes, and the age of the task and the
-- time since its first snooze (0: none), in ms. The task needs its fields attempts, snoozes, first_seen and snoozed_at.
-- include redis/clock
local function attempt_info(task)
  return int((tonumber(task.attempts) or 0) + 1), int(tonumber(task.snoozes) or 0),
    int(now_ms - (tonumber(task.first_seen) or now_ms)), int(now_ms - (tonumber(task.snoozed_at) or now_ms))
end

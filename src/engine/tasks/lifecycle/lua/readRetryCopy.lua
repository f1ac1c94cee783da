-- Reads the stored copy of a retry message, so that it can be published early. Read-only.
--
-- Reply: the task (JSON), time until the delayed original is due (ms), attempt number, snoozes. An empty list if the
-- copy is gone or the task is no longer waiting for this retry.
-- include base/redis/fields
-- include engine/tasks/lifecycle/attemptInfo
-- include engine/tasks/lifecycle/retries
local task = read_fields(KEY.task, 'state', 'retry_id', 'retry_at', 'attempts', 'snoozes')
local copy = is_delayed(task) and task.retry_id == ARG.retryId and redis.call('GET', KEY.copy)
if not copy then return {} end
local attempt, snoozes = attempt_info(task)
return {copy, int(task.retry_at - now_ms), attempt, snoozes}

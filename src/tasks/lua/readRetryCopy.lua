-- Reads the copy of a released retry. Changes nothing.
--
-- KEYS: the task hash; the copy. ARGV: ID of the retry message.
-- Reply: the task as JSON, ms until the delayed original is due, attempt, snoozes. An empty list when the task no longer
--   waits for this retry.
-- include redis/fields
-- include tasks/attemptInfo
-- include tasks/retries
local task = read_fields(KEYS[1], 'state', 'retry_id', 'retry_at', 'attempts', 'snoozes')
local copy = is_delayed(task) and task.retry_id == ARGV[1] and redis.call('GET', KEYS[2])
if not copy then return {} end
local attempt, snoozes = attempt_info(task)
return {copy, int(task.retry_at - now_ms), attempt, snoozes}

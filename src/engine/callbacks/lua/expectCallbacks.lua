-- Registers callback recipients on a task. Schedules their callbacks if the task has already ended or has a successor
-- (the task that continues it after a fan-out or hand-off).
--
-- ARG.successor: the successor's key, for a task from version 1.1, which did not store it.
--   @compat 1.1.0 data
-- ARG.recipients: each as `<URL> <task_id>`. Several senders may have sent the same task.
-- Reply:
--   - `other`: the key does not belong to a task with this fingerprint
--   - `delegated`, then the task's `delegated_to` and `first_seen`: call again with the successor's key
--   - `registered`, then any recipients that were rejected because the task's recipient list is full
-- include base/redis/scheduleCallbacks
-- include base/redis/fingerprint
local MAX = 16000
local task = read_fields(KEY.task, 'state', 'fence', 'fingerprint', 'callbacks', 'successor', 'delegated_to', 'first_seen')
-- Check that the record belongs to the caller's task, by comparing content hashes. Skip the comparison if the key was
-- cancelled before any message arrived, because that cancellation can apply to tasks with different content.
local is_own = is_early_cancel(task) or task.state and task.fingerprint and not is_other_content(task, ARG.fingerprint)
if not is_own then return {'other'} end
local notified, added = cjson.decode(task.callbacks or '{}'), {}
for _, to in ipairs(ARG.recipients) do
  if not notified[to] then notified[to], added[#added + 1] = '', to end
end
if #added > 0 and task.delegated_to and not task.successor then
  if not ARG.successor then return {'delegated', task.delegated_to, task.first_seen or ''} end
  redis.call('HSET', KEY.task, 'successor', ARG.successor)
  task.successor = ARG.successor
end
local callbacks = cjson.encode(notified)
local is_full = task.callbacks and #callbacks > MAX
if is_full then callbacks = task.callbacks end
redis.call('HSET', KEY.task, 'callbacks', callbacks)
local has_ended = task.state == 'done' or task.state == 'dead_lettered' or task.state == 'canceled'
if has_ended or task.successor then schedule_callbacks(KEY.task, callbacks) end
return {'registered', unpack(is_full and added or {})}

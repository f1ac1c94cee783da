-- The retries that wait in the delay queues are in two sorted sets, by due time: `retries` has their task keys, and
-- `retry_ids` their message IDs. Earlier versions write and count only the second.
--
-- `copy_of(task)` reads the field `retry_copy`: the status of the stored copy of the task's retry message, and from when
-- the end of an outage may release it (ms since 1970; nil: never). Both are nil if an earlier version scheduled the
-- retry. The task needs its fields `retry_id` and `retry_copy`.
-- include redis/clock
local function copy_of(task)
  local id, status, after = string.match(task.retry_copy or '', '^(%S+) (%S+) ?(%d*)$')
  if id and id == task.retry_id then return status, tonumber(after) end
end
local function is_delayed(task) return task.state == 'retrying' and (tonumber(task.retry_at) or 0) > now_ms end

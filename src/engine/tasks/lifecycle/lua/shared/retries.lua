-- Delayed retries are tracked in two sorted sets (`Keys.retrySets`), scored by due time. One set holds task keys, and
-- the other holds message IDs. Earlier releases use only the set of message IDs.
--
-- Redis can keep a copy of a retry's message, so that the retry can be sent early. `copy_of(task)` returns:
-- - the status of that copy, such as `released`
-- - the earliest time at which the retry may run after an outage ends (Unix time in ms), or nil if the end of an outage
--   does not release it
--
-- Both values are nil if an earlier release scheduled the retry. `task` must include `retry_id` and `retry_copy`.
-- @compat 1.1.0 data
-- include base/redis/clock
local function copy_of(task)
  local id, status, after = string.match(task.retry_copy or '', '^(%S+) (%S+) ?(%d*)$')
  if id and id == task.retry_id then return status, tonumber(after) end
end
local function is_delayed(task) return task.state == 'retrying' and (tonumber(task.retry_at) or 0) > now_ms end

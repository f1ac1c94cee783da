-- Starts delayed retries early. Redis holds a copy of a task's retry message, and this script asks the triggers to
-- publish that copy. The task keeps its original retry time until the copy is published.
--
-- KEY.released, ARG.channel: `Keys.releasedRetries` and `Keys.retriesReleased`
-- Reply: for each task a `RetryVerdict`, or `skipped` if the retry is not eligible for `outage_ended`
-- include base/redis/fields
-- include engine/tasks/lifecycle/retries

local function release(key, task_key)
  local task = read_fields(key, 'state', 'retry_id', 'retry_at', 'retry_copy')
  if not is_delayed(task) then
    redis.call('ZREM', KEY.retriesByKey, task_key)
    if task.retry_id then redis.call('ZREM', KEY.retriesById, task.retry_id) end
    return task.state == 'retrying' and 'already_due' or task.state and 'not_retrying' or 'unknown'
  end
  local status, after = copy_of(task)
  if status == 'released' then return 'already_due' end
  if ARG.cause == 'outage_ended' and not (after and after <= now_ms) then return 'skipped' end
  if status ~= 'stored' then return status or 'older_version' end
  redis.call('HSET', key, 'retry_copy', task.retry_id .. ' released')
  redis.call('ZADD', KEY.released, int(now_ms), task.retry_id .. ' ' .. ARG.cause .. ' ' .. task_key)
  extend_ttl(KEY.released, task.retry_at - now_ms)
  return 'released'
end

local replies = {}
for i, key in ipairs(KEY.tasks) do replies[i] = release(key, ARG.taskKeys[i]) end
redis.call('PUBLISH', ARG.channel, '')
return replies

-- Removes the copy of a retry message from Redis. The copy exists so that the retry can be started early (see
-- `retryCopies.ts`). This script runs once the copy has been published or is no longer needed. By then, the new attempt
-- may already have started, or even failed.
--
-- ARG.isPublished: whether the copy was published
-- Reply: 1
-- include base/redis/fields
-- include engine/tasks/lifecycle/retries
local task = read_fields(KEY.task, 'state', 'retry_id', 'retry_at')
if is_delayed(task) and task.retry_id == ARG.retryId then
  if not ARG.isPublished then
    -- The retry is still pending but was not published, so Redis must have evicted the stored copy of its message.
    redis.call('HSET', KEY.task, 'retry_copy', ARG.retryId .. ' no_memory')
    return 1
  end
  task.retry_at = now_ms
  redis.call('HSET', KEY.task, 'retry_at', int(now_ms))
end
redis.call('DEL', KEY.copy)
redis.call('ZREM', KEY.retriesById, ARG.retryId)
if not is_delayed(task) then redis.call('ZREM', KEY.retriesByKey, ARG.taskKey) end
return 1

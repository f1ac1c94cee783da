-- Removes the copy of a retry message from Redis. The copy exists so that the retry can be started early (see
-- `retryCopies.ts`). This script runs once the copy has been published or is no longer needed. By then, the new attempt
-- may already have started, or even failed.
--
-- KEYS: the task hash, `Keys.retryCopy`, `Keys.retrySets`
-- ARGV: ID of the retry message, task key, 1 if the copy was published (else 0)
-- Reply: 1
-- include redis/fields
-- include tasks/retries
local key, retry_id = KEYS[1], ARGV[1]
local task = read_fields(key, 'state', 'retry_id', 'retry_at')
if is_delayed(task) and task.retry_id == retry_id then
  if ARGV[3] ~= '1' then
    -- The retry is still pending but was not published, so Redis must have evicted the stored copy of its message.
    redis.call('HSET', key, 'retry_copy', retry_id .. ' no_memory')
    return 1
  end
  task.retry_at = now_ms
  redis.call('HSET', key, 'retry_at', int(now_ms))
end
redis.call('DEL', KEYS[2])
redis.call('ZREM', KEYS[4], retry_id)
if not is_delayed(task) then redis.call('ZREM', KEYS[3], ARGV[2]) end
return 1

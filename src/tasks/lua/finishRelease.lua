-- The copy of a released retry is published, or no longer needed. Its attempt may have begun, and even failed, by now.
--
-- KEYS: the task hash; the copy; retries and retry IDs (see shared/retries).
-- ARGV: ID of the retry message; task key; 1 if the copy was published (else 0). Reply: 1.
-- include redis/fields
-- include tasks/retries
local key, retry_id = KEYS[1], ARGV[1]
local task = read_fields(key, 'state', 'retry_id', 'retry_at')
if is_delayed(task) and task.retry_id == retry_id then
  if ARGV[3] ~= '1' then
    -- Redis has evicted the copy.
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

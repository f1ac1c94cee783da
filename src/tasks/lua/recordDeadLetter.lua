-- Marks a task as dead-lettered before its dead letter is published, so that the same dead letter can be published
-- again after a crash.
--
-- KEYS: the task hash
-- ARGV:
--   1. fencing token
--   2. dead-letter ID
--   3. reason
--   4. failure context (JSON)
--   5. message ID of the delivery
--   6. fingerprint
--   7. minimum TTL of the record (ms)
--   8. the outcome being settled (`ended` if the execution just finished)
-- Reply: `dead_lettered`, or a result of `end_run` (see `shared/endRun.lua`)
-- include tasks/endRun
local key, fence, dead_id, fingerprint, ttl = KEYS[1], ARGV[1], ARGV[2], ARGV[6], ARGV[7]
local task = read_fields(key, 'state', 'fence', 'outcome', 'dead_id', 'fingerprint', 'envelope', 'call', 'answers',
  'callbacks')
if task.state == 'dead_lettered' and task.dead_id == dead_id then return task.state end
local other = end_run(key, task, fence, fingerprint, ARGV[8], ttl)
if other then return other end
redis.call('HSET', key, 'state', 'dead_lettered', 'fence', fence, 'dead_id', dead_id, 'reason', ARGV[3], 'failure', ARGV[4], 'from', ARGV[5],
  'fingerprint', fingerprint, 'published', 0, 'ended', int(now_ms))
-- Restore the message ID if Redis had lost the task record. Publishing the dead letter may still fail. RabbitMQ then
-- redelivers the original message, which must be recognised by its ID so that the publish is retried.
if not task.state then redis.call('HSET', key, 'id', ARGV[5]) end
-- Keep the cached LLM responses if a budget or memory limit caused the failure, so that a replay after raising the
-- limit does not pay for them again. They expire soon anyway.
if ARGV[3] ~= 'budget_exceeded' and ARGV[3] ~= 'result_not_stored' then delete_responses(key, task) end
local is_json, failure = pcall(cjson.decode, ARGV[4])
if is_json and type(failure) == 'table' and failure.message then
  redis.call('HSET', key, 'error', failure.message)
  if failure.node then redis.call('HSET', key, 'error_node', failure.node) end
  if type(failure.http_status) == 'number' then redis.call('HSET', key, 'error_status', failure.http_status) end
end
extend_ttl(key, ttl)
if task.callbacks then schedule_callbacks(key, task.callbacks) end
return 'dead_lettered'

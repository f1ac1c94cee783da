-- Records that a task will be dead-lettered, before its dead letter is published. After a crash the same dead letter is
-- published again.
--
-- KEYS: the task hash.
-- ARGV: fence, dead letter id, reason, failure context (JSON), message id of the delivery, fingerprint, how long the
--   task is remembered (ms), the outcome that this settles (`ended` for the end of an execution).
-- Reply: dead_lettered, or an answer of shared/endRun.
-- include tasks/endRun
local key, fence, dead_id, fingerprint, ttl = KEYS[1], ARGV[1], ARGV[2], ARGV[6], ARGV[7]
local task = read_fields(key, 'state', 'fence', 'outcome', 'dead_id', 'fingerprint', 'envelope', 'call', 'answers',
  'callbacks')
if task.state == 'dead_lettered' and task.dead_id == dead_id then return task.state end
local other = end_run(key, task, fence, fingerprint, ARGV[8], ttl)
if other then return other end
redis.call('HSET', key, 'state', 'dead_lettered', 'fence', fence, 'dead_id', dead_id, 'reason', ARGV[3], 'failure', ARGV[4], 'from', ARGV[5],
  'fingerprint', fingerprint, 'published', 0, 'ended', int(now_ms))
-- Redis may have lost the record. Without the ID a redelivery could not write a lost dead letter again.
if not task.state then redis.call('HSET', key, 'id', ARGV[5]) end
-- A replay after the budget or the memory limit was raised must not pay for them again. They expire soon.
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

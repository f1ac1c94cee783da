-- Notes who is called back when a task has ended, and makes the calls due if it has.
--
-- KEYS: the task hash. ARGV: its fingerprint; then each who is called, as `<address> <task_id>`. Several may have sent the
--   same task.
-- Reply: 1, or 0 when the key belongs to other work by now.
-- include callbacks/scheduleCallbacks
local MAX = 16000
local key = KEYS[1]
local task = read_fields(key, 'state', 'fingerprint', 'callbacks')
if not task.state or task.fingerprint and task.fingerprint ~= ARGV[1] then return 0 end
local notified = cjson.decode(task.callbacks or '{}')
for i = 2, #ARGV do notified[ARGV[i]] = notified[ARGV[i]] or '' end
local callbacks = cjson.encode(notified)
if task.callbacks and #callbacks > MAX then callbacks = task.callbacks end
redis.call('HSET', key, 'callbacks', callbacks)
if task.state == 'done' or task.state == 'dead_lettered' or task.state == 'canceled' then schedule_callbacks(key, callbacks) end
return 1

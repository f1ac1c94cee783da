-- Notes who is called back when a task has ended, and makes the calls due if it has.
--
-- KEYS: the task hash. ARGV: its fingerprint; then each who is called, as `<address> <task_id>`. Several may have sent the
--   same task.
-- Reply: 1, or 0 when the key belongs to other work by now.
-- include callbacks/scheduleCallbacks
-- include redis/fingerprint
local MAX = 16000
local key = KEYS[1]
local task = read_fields(key, 'state', 'fence', 'fingerprint', 'callbacks')
-- An early Cancel may cover several contents.
local is_own = is_early_cancel(task) or task.state and task.fingerprint and not is_other_content(task, ARGV[1])
if not is_own then return 0 end
local notified = cjson.decode(task.callbacks or '{}')
for i = 2, #ARGV do notified[ARGV[i]] = notified[ARGV[i]] or '' end
local callbacks = cjson.encode(notified)
if task.callbacks and #callbacks > MAX then callbacks = task.callbacks end
redis.call('HSET', key, 'callbacks', callbacks)
if task.state == 'done' or task.state == 'dead_lettered' or task.state == 'canceled' then schedule_callbacks(key, callbacks) end
return 1

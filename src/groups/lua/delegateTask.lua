-- Updates a task's record after a fan-out or a Hand Off operation. Both can create a successor that continues the
-- task's work: the join task, or the next agent's task. If the task is a child in a group, that group then waits for
-- the successor instead.
--
-- KEYS: the task hash, `Keys.furtherGroups`
-- ARGV:
--   1. fencing token
--   2. the group whose join task continues the work, or `HANDED_OFF` ('' for none)
--   3. the group that the task started ('' for none)
--   4. the key of the successor, whose outcome the callbacks report ('' for none)
--   5. and later: the callback recipients that were copied into the successor's message. `scheduleCallbacks.lua` moves
--      the task's remaining recipients to the successor.
-- Reply: 1, or 0 if this attempt no longer owns the task
-- include callbacks/scheduleCallbacks
-- include redis/fields
-- The task hash lists group IDs up to `MAX_LISTED` characters. Further IDs go into a set, whose TTL exceeds the longest
-- group deadline.
local MAX_LISTED, FURTHER_GROUPS_MS = 4000, 31 * 86400000
local key, delegated_to, group, successor = KEYS[1], ARGV[2], ARGV[3], ARGV[4]
local task = read_fields(key, 'state', 'fence', 'child_groups', 'callbacks')
if (task.state ~= 'running' and task.state ~= 'waiting') or task.fence ~= ARGV[1] then return 0 end
if delegated_to ~= '' then redis.call('HSET', key, 'delegated_to', delegated_to) end
if successor ~= '' then redis.call('HSETNX', key, 'successor', successor) end
if successor ~= '' and task.callbacks then
  local notified = cjson.decode(task.callbacks)
  for at = 5, #ARGV do notified[ARGV[at]] = 'passed on' end
  schedule_callbacks(key, cjson.encode(notified))
end
local groups = task.child_groups or ''
if group == '' or string.find(',' .. groups .. ',', ',' .. group .. ',', 1, true) then return 1 end
if #groups < MAX_LISTED then
  redis.call('HSET', key, 'child_groups', groups == '' and group or groups .. ',' .. group)
else
  redis.call('SADD', KEYS[2], group)
  redis.call('PEXPIRE', KEYS[2], FURTHER_GROUPS_MS)
end
return 1

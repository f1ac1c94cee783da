-- Records that a run started a group. When its task is in a group itself, the join of the new group ends for it there,
-- and its own run does not.
--
-- KEYS: the task hash; the set of its further groups. ARGV: fence; the group whose join ends for the task ('' for none); the group that was started
--   ('' for none); key of the task whose end callbacks report from now on ('' for none); then the recipients that this
--   successor's message is known to name. Other recipients follow it: see callbacks/scheduleCallbacks.
-- Reply: 1, or 0 when the run no longer owns the task.
-- include callbacks/scheduleCallbacks
-- include redis/fields
-- The record lists the first groups, up to this many characters. The set outlives the longest deadline.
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

-- Records that a run started a group. When its task is in a group itself, the join of the new group ends for it there,
-- and its own run does not.
--
-- KEYS: the task hash. ARGV: fence; the group whose join ends for the task ('' for none); the group that was started
--   ('' for none).
-- Reply: 1, or 0 when the run no longer owns the task.
-- include redis/fields
local key, delegated_to, group = KEYS[1], ARGV[2], ARGV[3]
local task = read_fields(key, 'state', 'fence', 'child_groups', 'callbacks')
if (task.state ~= 'running' and task.state ~= 'waiting') or task.fence ~= ARGV[1] then return 0 end
if delegated_to ~= '' then
  redis.call('HSET', key, 'delegated_to', delegated_to)
  if task.callbacks then
    local notified = cjson.decode(task.callbacks)
    for to in pairs(notified) do notified[to] = 'passed on' end
    redis.call('HSET', key, 'callbacks', cjson.encode(notified))
  end
end
local groups = task.child_groups or ''
if group ~= '' and #groups < 4000 and not string.find(',' .. groups .. ',', ',' .. group .. ',', 1, true) then
  redis.call('HSET', key, 'child_groups', groups == '' and group or groups .. ',' .. group)
end
return 1

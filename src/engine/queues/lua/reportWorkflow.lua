-- Records that a workflow is consuming a queue, or has stopped. The same workflow in several n8n installations counts
-- once.
--
-- KEY.workflows: a hash of `<last heartbeat in ms> <name>`, by workflow ID
-- ARG.name: nil if the workflow has stopped
-- Reply: the ID and name of each other workflow that currently consumes the queue.
-- include base/redis/clock
if not ARG.name then redis.call('HDEL', KEY.workflows, ARG.id) else redis.call('HSET', KEY.workflows, ARG.id, now_ms .. ' ' .. ARG.name) end
local others, all = {}, redis.call('HGETALL', KEY.workflows)
for i = 1, #all, 2 do
  local at, other = string.match(all[i + 1], '^(%d+) (.*)$')
  if now_ms - tonumber(at) > ARG.timeoutMs then
    redis.call('HDEL', KEY.workflows, all[i])
  elseif all[i] ~= ARG.id then
    others[#others + 1] = {all[i], other}
  end
end
redis.call('PEXPIRE', KEY.workflows, int(ARG.timeoutMs))
return others

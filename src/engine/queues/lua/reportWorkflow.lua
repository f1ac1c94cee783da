-- Records that a workflow is consuming a queue, or has stopped. The same workflow in several n8n installations counts
-- once.
--
-- KEY.workflows: a hash of `<last heartbeat in ms> <name>`, by workflow ID
-- KEY.mistakes: a hash of each workflow's mistakes (JSON), by workflow ID
-- ARG.name: nil if the workflow has stopped
-- ARG.mistakes: nil if the workflow has none
-- Reply: the ID and name of each other workflow that currently consumes the queue.
-- include base/redis/clock
if not ARG.name then redis.call('HDEL', KEY.workflows, ARG.id) else redis.call('HSET', KEY.workflows, ARG.id, now_ms .. ' ' .. ARG.name) end
if ARG.mistakes then redis.call('HSET', KEY.mistakes, ARG.id, ARG.mistakes) else redis.call('HDEL', KEY.mistakes, ARG.id) end
local others, all = {}, redis.call('HGETALL', KEY.workflows)
for i = 1, #all, 2 do
  local at, other = string.match(all[i + 1], '^(%d+) (.*)$')
  if now_ms - tonumber(at) > ARG.timeoutMs then
    redis.call('HDEL', KEY.workflows, all[i])
    redis.call('HDEL', KEY.mistakes, all[i])
  elseif all[i] ~= ARG.id then
    others[#others + 1] = {all[i], other}
  end
end
for _, key in ipairs(KEYS) do redis.call('PEXPIRE', key, int(ARG.timeoutMs)) end
return others

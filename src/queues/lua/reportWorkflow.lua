-- A workflow consumes a queue, or has stopped to. Installations of n8n with the same workflow count as one.
--
-- KEYS: the workflows of the queue (hash: when each reported last, ms, and its name, by its id).
-- ARGV: id of the workflow; its name ('' when it has stopped); how long a workflow without a report counts, ms.
-- Reply: the other workflows that consume the queue now: id and name of each.
-- include redis/clock
local key, own, name, heartbeat_timeout_ms = KEYS[1], ARGV[1], ARGV[2], tonumber(ARGV[3])
if name == '' then redis.call('HDEL', key, own) else redis.call('HSET', key, own, now_ms .. ' ' .. name) end
local others, all = {}, redis.call('HGETALL', key)
for i = 1, #all, 2 do
  local at, other = string.match(all[i + 1], '^(%d+) (.*)$')
  if now_ms - tonumber(at) > heartbeat_timeout_ms then
    redis.call('HDEL', key, all[i])
  elseif all[i] ~= own then
    others[#others + 1] = all[i]
    others[#others + 1] = other
  end
end
redis.call('PEXPIRE', key, int(heartbeat_timeout_ms))
return others

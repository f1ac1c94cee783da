-- Decides whether a child that has not begun waits, now that Redis is nearly full.
--
-- ARG.limitMs: how long the group's children wait without any of them starting
-- Reply: 1 if the child waits. With 0 it goes on, and `admitChild.lua` may cancel it.
-- include base/redis/clock
-- include base/redis/fields
local group = read_fields(KEY.group, 'writer', 'waits_for_memory', 'memory_wait', 'out_of_memory', 'state', 'stop', 'due', 'cancels_at_deadline')
if not group.waits_for_memory or string.sub(group.writer, 1, #ARG.nonce) ~= ARG.nonce then return 0 end
local is_unwanted = group.state == 'closed' and group.stop == '1' or group.cancels_at_deadline and tonumber(group.due) <= now_ms
if is_unwanted or group.out_of_memory then return 0 end
if not group.memory_wait then
  redis.call('HSET', KEY.group, 'memory_wait', int(now_ms))
elseif now_ms - group.memory_wait >= ARG.limitMs then
  redis.call('HSET', KEY.group, 'out_of_memory', '1')
  return 0
end
return 1

-- A group that drops its queued children must outlive them, because a child whose group is gone would run. Once nobody
-- waits for it, such a group is `draining`, and expires `remember_ms` after its last child has ended. The script must declare
-- `GROUP_KEYS`.
--
-- `expire_if_drained()` returns whether it has shortened the group's TTL.
-- include base/redis/clock
-- include base/redis/fields
local function expire_if_drained()
  local group = read_fields(KEY.group, 'draining', 'total', 'remember_ms')
  if group.draining ~= '1' then return false end
  local ended = redis.call('HLEN', KEY.completions) + redis.call('HLEN', KEY.unpublished)
  -- A group that closed during its registration lacks its last child, and has published none.
  if ended < tonumber(group.total) and redis.call('HGET', KEY.children, int(group.total - 1)) then return false end
  redis.call('HDEL', KEY.group, 'draining')
  for _, key in ipairs(KEYS) do redis.call('PEXPIRE', key, group.remember_ms) end
  return true
end

local function drain()
  redis.call('HSET', KEY.group, 'draining', '1')
  return expire_if_drained()
end

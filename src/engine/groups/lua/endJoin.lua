-- Records that a group's join task has ended. If the join task succeeded or was cancelled, the group expires after
-- `remember_ms`. Repeating the call does not extend that time. If the join task was dead-lettered, the group is kept
-- for a replay.
--
-- Group IDs can be reused, so the script does nothing unless the nonce matches.
--
-- ARG.state: the state of the join task
-- ARG.keepDeadMs: minimum TTL of the group if the join task was dead-lettered
-- Reply: 1 if the group was updated, else 0
-- include base/redis/clock
-- include base/redis/fields
local group = read_fields(KEY.group, 'writer', 'remember_ms')
if not group.writer or string.sub(group.writer, 1, #ARG.nonce) ~= ARG.nonce then return 0 end
if ARG.state == 'dead_lettered' then
  redis.call('HSET', KEY.group, 'join_dead', 1)
  for _, key in ipairs(KEYS) do extend_ttl(key, ARG.keepDeadMs) end
  return 1
end
if redis.call('HSETNX', KEY.group, 'join_ended', int(now_ms)) == 0 then return 0 end
for _, key in ipairs(KEYS) do redis.call('PEXPIRE', key, group.remember_ms) end
return 1

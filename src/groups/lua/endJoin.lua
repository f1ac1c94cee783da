-- Records that a group's join task has ended. If the join task succeeded or was cancelled, the group expires after
-- `remember_ms`. Repeating the call does not extend that time. If the join task was dead-lettered, the group is kept
-- for a replay.
--
-- Group IDs can be reused, so the script does nothing unless the nonce matches.
--
-- KEYS: `Keys.group`
-- ARGV:
--   1. the group's nonce
--   2. state of the join task: `done`, `canceled` or `dead_lettered`
--   3. minimum TTL of the group if the join task was dead-lettered (ms)
-- Reply: 1 if the group was updated, else 0
-- include redis/clock
-- include redis/fields
local nonce = ARGV[1]
local group = read_fields(KEYS[1], 'writer', 'remember_ms')
if not group.writer or string.sub(group.writer, 1, #nonce) ~= nonce then return 0 end
if ARGV[2] == 'dead_lettered' then
  redis.call('HSET', KEYS[1], 'join_dead', 1)
  for _, key in ipairs(KEYS) do extend_ttl(key, ARGV[3]) end
  return 1
end
if redis.call('HSETNX', KEYS[1], 'join_ended', int(now_ms)) == 0 then return 0 end
for _, key in ipairs(KEYS) do redis.call('PEXPIRE', key, group.remember_ms) end
return 1

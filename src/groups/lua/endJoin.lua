-- The task of a join has ended. After a success or a cancel the group is remembered for as long as its settings say,
-- from the first call on. After a dead letter it is kept for a replay. A later group with the same id is left alone.
--
-- KEYS: those of a group. ARGV: nonce of its join, state of the task (done | canceled | dead_lettered), how long a dead
--   letter may wait for its replay (ms).
-- Reply: 1 or 0.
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

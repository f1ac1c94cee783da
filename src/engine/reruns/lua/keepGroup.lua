-- Keeps a group for at least `ARG.ttlMs`, because a later run has taken results from it.
--
-- Reply: 1, or 0 if the group has expired
-- include base/redis/clock
local remember_ms = redis.call('HGET', KEY.group, 'remember_ms')
if not remember_ms then return 0 end
-- The TTL becomes `remember_ms` when the group's last child ends.
redis.call('HSET', KEY.group, 'remember_ms', int(math.max(tonumber(remember_ms), ARG.ttlMs)))
for _, key in ipairs(KEYS) do extend_ttl(key, ARG.ttlMs) end
return 1

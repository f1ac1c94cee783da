-- Sets the due time of a member of a `DueSet`, such as a group or a task at a Wait node.
--
-- ARG.keepsDueTime: a member that is already in the set keeps its due time
-- ARG.ttlMs: minimum TTL of the set
-- ARG.channel: where to announce the member
-- Reply: 1
-- include base/redis/clock
local at = int(now_ms + ARG.delayMs)
if ARG.keepsDueTime then redis.call('ZADD', KEY.set, 'NX', at, ARG.member) else redis.call('ZADD', KEY.set, at, ARG.member) end
extend_ttl(KEY.set, ARG.ttlMs)
if ARG.channel then redis.call('PUBLISH', ARG.channel, ARG.member) end
return 1

-- Adds a swarm to the dashboard's lists when its root opens a group. A full list evicts its oldest entries.
--
-- Reply: 1
-- include base/redis/clock
for key, member in pairs({[KEY.swarms] = ARG.swarm, [KEY.openSwarms] = ARG.group}) do
  redis.call('ZADD', key, int(now_ms), member)
  redis.call('ZREMRANGEBYRANK', key, 0, -1 - ARG.maxLength)
  extend_ttl(key, ARG.ttlMs)
end
return 1

-- Lists a swarm whose root has opened a group. The oldest entries make room.
--
-- KEYS: `Keys.swarms`, `Keys.openSwarms`. ARGV: swarm; group; most entries; TTL (ms). Reply: 1.
-- include redis/clock
for at, key in ipairs(KEYS) do
  redis.call('ZADD', key, int(now_ms), ARGV[at])
  redis.call('ZREMRANGEBYRANK', key, 0, -1 - tonumber(ARGV[3]))
  extend_ttl(key, ARGV[4])
end
return 1

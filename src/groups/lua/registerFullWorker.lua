-- Registers a worker whose slots are all held by waiting executions, unless all other workers are full too. A renewal always
-- registers it, because its executions already wait.
--
-- KEYS: the full workers of an installation (sorted set, by expiry). ARGV: worker; number of workers; ttl ms; register | renew.
-- Reply: 1 when another worker is not full, else 0.
-- include redis/clock
local key, worker, ttl = KEYS[1], ARGV[1], tonumber(ARGV[3])
redis.call('ZREMRANGEBYSCORE', key, '-inf', int(now_ms))
redis.call('ZREM', key, worker)
local has_room = redis.call('ZCARD', key) + 1 < tonumber(ARGV[2])
if has_room or ARGV[4] == 'renew' then
  redis.call('ZADD', key, int(now_ms + ttl), worker)
  extend_ttl(key, ttl)
end
return has_room and 1 or 0

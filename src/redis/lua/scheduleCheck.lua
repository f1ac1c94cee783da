-- Schedules the next check of a group whose join goes to a queue, or of a task at a Wait node.
--
-- KEYS: the checks of a queue (sorted set). ARGV: group or task key, ms from now, 1 to keep a check that is scheduled
--   already (else 0), ttl ms, channel on which to announce it ('' for none). Reply: 1.
-- include redis/clock
local checks, name, at = KEYS[1], ARGV[1], int(now_ms + tonumber(ARGV[2]))
if ARGV[3] == '1' then redis.call('ZADD', checks, 'NX', at, name) else redis.call('ZADD', checks, at, name) end
extend_ttl(checks, ARGV[4])
if ARGV[5] ~= '' then redis.call('PUBLISH', ARGV[5], name) end
return 1

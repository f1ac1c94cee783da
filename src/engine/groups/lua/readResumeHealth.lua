-- Reads what resumeHealth.lua has recorded.
--
-- Reply:
-- - the number of recent failures, and the latest cause (JSON, or '')
-- - the number of unattended installations
-- - the installations whose heartbeat has stopped
-- - the current time (Unix time in ms)
-- include base/redis/clock
local since = int(now_ms - SHOWN_MS)
local latest = redis.call('GET', KEY.cause)
return {
  latest and redis.call('ZCOUNT', KEY.failures, since, '+inf') or 0,
  latest or '',
  redis.call('ZCOUNT', KEY.unattended, since, '+inf'),
  redis.call('ZRANGEBYSCORE', KEY.resumers, '-inf', int(now_ms - SILENT_MS)),
  int(now_ms),
}

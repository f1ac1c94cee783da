-- Registers an LLM request as in flight, or renews its heartbeat. A renewal never revives a request that has ended or
-- that another process has claimed as abandoned.
--
-- ARG.leaseMs: the heartbeat timeout. ARG.keepMs: the TTL of the keys.
-- ARG.estimate: the estimated usage as JSON, or nil for a renewal.
-- Reply: the number of abandoned requests.
-- include base/redis/clock
if ARG.estimate then redis.call('HSET', KEY.estimates, ARG.id, ARG.estimate) end
if ARG.estimate or tonumber(redis.call('ZSCORE', KEY.inFlight, ARG.id) or 0) > 0 then
  redis.call('ZADD', KEY.inFlight, int(now_ms + ARG.leaseMs), ARG.id)
end
redis.call('PEXPIRE', KEY.inFlight, ARG.keepMs)
redis.call('PEXPIRE', KEY.estimates, ARG.keepMs)
return redis.call('ZCOUNT', KEY.inFlight, '-inf', int(now_ms))

-- Renews one process's reports of missing n8n internals, and returns the reports of all processes.
--
-- KEY.reports: a sorted set of JSON, scored by expiry (Unix time in ms).
-- ARG.reports: the reports to renew for `ARG.ttlMs`. Without reports nothing is written.
-- Reply: the reports that have not expired.
-- include base/redis/clock
if #ARG.reports > 0 then
  for _, report in ipairs(ARG.reports) do redis.call('ZADD', KEY.reports, int(now_ms + ARG.ttlMs), report) end
  redis.call('ZREMRANGEBYSCORE', KEY.reports, '-inf', int(now_ms))
  extend_ttl(KEY.reports, ARG.ttlMs)
end
return redis.call('ZRANGEBYSCORE', KEY.reports, '(' .. int(now_ms), '+inf')

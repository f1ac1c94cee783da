-- A consumer says that it consumes its queue, or that it has stopped. Others may consume the same queue: then their later
-- report stays.
--
-- KEYS: the hash of reports. ARGV: id of the queue; only when it has stopped: the answer to its last report.
-- Reply: time of the report, ms since 1970.
-- include redis/clock
local last, before = ARGV[2], redis.call('HGET', KEYS[1], ARGV[1]) or '0'
-- Two reports within a millisecond must differ, else the end of one consumer counts for both.
local at = int(math.max(now_ms, math.abs(tonumber(before)) + 1))
if not last then
  redis.call('HSET', KEYS[1], ARGV[1], at)
elseif before == last then
  redis.call('HSET', KEYS[1], ARGV[1], '-' .. at)
end
return at

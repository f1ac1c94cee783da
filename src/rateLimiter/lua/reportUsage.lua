-- Adds the usage of one more call to a reservation. When the reservation ends without other numbers, the sum is charged
-- instead of what was reserved.
--
-- KEYS: those of a rate limit. ARGV: id of the reservation; id of the call, which is added once; used requests, input and
--   output tokens.
-- Reply: noted | ended (its usage is charged already) | unknown (no such reservation) | none (the rate limit does not
--   exist).
-- include rateLimiter/window
if not limits then return 'none' end
write()
if load(ARGV[2]) then return 'noted' end
local record = load(ARGV[1])
if not record or record.s == 'waiting' then return 'unknown' end
if record.s ~= 'running' then return 'ended' end
record.u = record.u or {r = 0, i = 0, o = 0}
for k, metric in ipairs({'r', 'i', 'o'}) do record.u[metric] = record.u[metric] + tonumber(ARGV[k + 2]) end
redis.call('HSET', COUNTERS, 'h:' .. ARGV[1], cjson.encode(record))
save(ARGV[2], {s = 'ended'}, window_end())
return 'noted'

-- Adds one request's usage to a reservation that covers several requests. If the reservation ends without explicit
-- usage, the accumulated total is charged instead of the reserved amount.
--
-- ARG.id: the reservation ID.
-- ARG.call: the request ID, which makes the report idempotent.
-- Reply: `noted`, `ended` (the reservation is already charged), `unknown` (no such reservation) or `none` (no such rate
-- limit).
-- include llm/rateLimiter/window
if not limits then return 'none' end
write()
if load(ARG.call) then return 'noted' end
local record = load(ARG.id)
if not record or record.s == 'waiting' then return 'unknown' end
if record.s ~= 'running' then return 'ended' end
record.u = record.u or {r = 0, i = 0, o = 0}
for metric, n in pairs({r = ARG.requests, i = ARG.input, o = ARG.output}) do record.u[metric] = record.u[metric] + n end
redis.call('HSET', KEY.counters, 'h:' .. ARG.id, cjson.encode(record))
save(ARG.call, {s = 'ended'}, window_end())
return 'noted'

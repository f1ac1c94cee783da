-- Renews the reservations of in-flight requests. A reservation that has expired or been lost by Redis is restored,
-- because its request is still running and its tokens must be counted when it ends.
--
-- Reply: per reservation, `extended`, `restored`, `ended`, or `unknown` if the rate limit does not exist.
-- include llm/rateLimiter/window
local expires_at = now_ms + ARG.leaseMs
local function extend(reservation)
  local id = reservation.id
  local record = load(id)
  if record and record.s == 'ended' then return 'ended' end
  if record and record.s == 'running' then
    redis.call('ZADD', KEY.expiries, int(expires_at), id)
    return 'extended'
  end
  if record and record.s == 'lapsed' then
    refund(record.ended, {i = record.i, o = record.o}, record.t)
    record.s, record.ended = 'running', nil
  else
    forget(id)
    -- The time of the original reservation is unknown, so set `at` to 0. A refund needs that time to find the right
    -- counter, so a refund of this request will not lower the request count.
    local tenant = limits.tenantShare < 1 and reservation.tenant or ''
    record = {s = 'running', at = 0, r = reservation.requests, i = reservation.input, o = reservation.output, t = tenant}
  end
  hold(record, 1)
  save(id, record, expires_at)
  return 'restored'
end

local replies = {}
for k, reservation in ipairs(ARG.reservations) do replies[k] = limits and extend(reservation) or 'unknown' end
if limits then write() end
return replies

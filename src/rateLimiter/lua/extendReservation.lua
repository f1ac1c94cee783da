-- Renews the reservations of in-flight requests. A reservation that has expired or been lost by Redis is restored,
-- because its request is still running and its tokens must be counted when it ends.
--
-- KEYS: the rate limit's keys (see shared/window.lua).
-- ARGV:
-- - the lease duration in ms
-- - five values per reservation: ID, tenant, and the reserved requests, input tokens and output tokens
-- Reply: per reservation, `extended`, `restored`, `ended`, or `unknown` if the rate limit does not exist.
-- include rateLimiter/window
local function extend(id, tenant, reserved, expires_at)
  local record = load(id)
  if record and record.s == 'ended' then return 'ended' end
  if record and record.s == 'running' then
    redis.call('ZADD', EXPIRIES, int(expires_at), id)
    return 'extended'
  end
  if record and record.s == 'lapsed' then
    refund(record.ended, {i = record.i, o = record.o}, record.t)
    record.s, record.ended = 'running', nil
  else
    forget(id)
    -- The time of the original reservation is unknown, so set `at` to 0. A refund needs that time to find the right
    -- counter, so a refund of this request will not lower the request count.
    record = {s = 'running', at = 0, r = reserved.r, i = reserved.i, o = reserved.o, t = tenant}
  end
  hold(record, 1)
  save(id, record, expires_at)
  return 'restored'
end

local expires_at = now_ms + tonumber(ARGV[1])
local replies = {}
for k = 1, (#ARGV - 1) / 5 do
  local at = 1 + (k - 1) * 5
  local reserved = {r = tonumber(ARGV[at + 3]), i = tonumber(ARGV[at + 4]), o = tonumber(ARGV[at + 5])}
  local tenant = limits and limits.tenantShare < 1 and ARGV[at + 2] or ''
  replies[k] = limits and extend(ARGV[at + 1], tenant, reserved, expires_at) or 'unknown'
end
if limits then write() end
return replies

-- Refunds the capacity reserved for requests that were definitely not sent. A request that is still waiting is only
-- removed from the wait queue. Idempotent.
--
-- KEYS: the rate limit's keys (see shared/window.lua).
-- ARGV: reservation IDs.
-- Reply: per ID, `ended`, `already` (already charged, or unknown ID) or `none` (the rate limit does not exist).
-- include rateLimiter/window
-- include rateLimiter/providerLimits
local function release(id)
  local record = load(id)
  if not record or record.s == 'ended' then return 'already' end
  if record.s ~= 'waiting' then
    if record.s == 'running' then hold(record, -1) else refund(record.ended, {i = record.i, o = record.o}, record.t) end
    refund(record.at, {r = record.r}, record.t)
    settle(record, {r = 0, i = 0, c = 0})
  end
  forget(id)
  return 'ended'
end

local replies = {}
for k, id in ipairs(ARGV) do replies[k] = limits and release(id) or 'none' end
write()
write_provider()
return replies

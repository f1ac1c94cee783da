-- Refunds the capacity reserved for a request that was definitely not sent. A request that is still waiting is only
-- removed from the wait queue. Idempotent.
--
-- Reply: `ended`, `already` (already charged, or unknown ID) or `none` (the rate limit does not exist).
-- include llm/rateLimiter/window
-- include llm/rateLimiter/providerLimits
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

local reply = limits and release(ARG.id) or 'none'
write()
write_provider()
return reply

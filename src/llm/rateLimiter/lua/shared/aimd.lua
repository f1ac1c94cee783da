-- Adapts a rate limit to HTTP 429 responses by additive increase and multiplicative decrease (AIMD). It learns two
-- values, `window` and `rate`. Both grow only under load, because unused capacity says nothing about the provider's
-- limit.
--
-- `window` is the concurrency limit. It is not used if the provider reports its own limits (shared/providerLimits).
-- - Until the first 429, each successful request adds 1.
-- - A 429 cuts it to 70 % of the requests in flight. Further 429s for those same requests do not cut it again.
-- - It then grows in steps of 0.1. A limit of 20, for example, needs 20 successful requests per step.
-- - The step size doubles with every minute without a 429, up to 1.
--
-- `rate` is the limit on requests per minute. It applies when the provider accepts fewer requests than configured.
-- - A 429 sets it to the number of requests accepted in the last minute.
-- - Its minimum is a tenth of the configured limit, so that a 429 after a quiet minute cannot stop nearly all traffic.
-- - It grows by 1 % in the first minute without a 429, and twice as fast in each further minute.
--
-- If no per-minute limits are configured, concurrency starts at 1. It grows by 1 every 5 s until a request succeeds.
-- include llm/rateLimiter/providerLimits
local adaptive = limits and type(limits.adaptive) == 'table' and limits.adaptive
-- Returns the adaptive concurrency limit, or nil if none applies.
local function max_calls()
  if limits.calls or not adaptive or provider then return nil end
  if not limiter.answered and next(limits.minute) == nil then
    return 1 + (limiter.first_at and math.floor((now_ms - state('first_at')) / 5000) or 0)
  end
  local found = tonumber(limiter.window)
  if found then return math.min(found, adaptive.most) end
  if next(limits.minute) == nil then return math.min(adaptive.start, adaptive.most) end
end
-- Returns the adaptive limit on requests per minute, or nil while the configured limit applies.
local function max_requests()
  return adaptive and limits.minute.requests and tonumber(limiter.rate)
end
local function accepted_requests() return counter('rm:') - counter('pm:') end

local function decrease(is_new_period)
  if not adaptive then return end
  if limits.minute.requests then
    local lower_bound = math.max(1, limits.minute.requests / 10)
    local accepted = accepted_requests()
    set_state('rate', string.format('%.3f', math.max(lower_bound, math.min(max_requests() or accepted, accepted))))
  end
  if is_new_period and not limits.calls then
    local pending = math.max(1, counter('cl:'))
    set_state('window', string.format('%.3f', math.max(1, math.min(max_calls() or pending, pending) * 0.7)))
  end
end
local function increase()
  -- The growth speed doubles with each minute since the last 429.
  local speed = 2 ^ math.min(math.floor((now_ms - state('refused_at')) / 60000), 6)
  local calls, requests = max_calls(), max_requests()
  if calls and calls < adaptive.most and counter('cl:') + 1 >= calls / 2 then
    -- After a 429, the concurrency limit normally rises slowly. That caution is unnecessary while an adaptive
    -- per-minute limit throttles the requests, so each success then adds 1. In that case, the concurrency limit only
    -- serves to prevent a burst when traffic resumes.
    local step = limiter.refused_at and not requests and math.min(1, 0.1 * speed) / calls or 1
    set_state('window', string.format('%.3f', math.min(adaptive.most, calls + step)))
  end
  if requests and accepted_requests() >= requests * 0.9 then
    requests = requests + 0.01 * speed
    if requests >= limits.minute.requests then
      clear_state('rate')
    else
      set_state('rate', string.format('%.3f', requests))
    end
  end
end

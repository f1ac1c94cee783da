-- Adapts a rate limit to a provider that answers 429, by additive increase and multiplicative decrease. It finds two
-- limits:
--
-- - `window`: calls at once. Each successful call adds 1 until the first 429. Later one round of successful calls adds
--   0.1 in the first minute without a 429, and twice as much in each further minute, 1 at most. A 429 leaves 0.7 of the
--   calls that were pending.
-- - `rate`: requests a minute, where the provider accepts fewer than the configured limit. A 429 shows the real limit:
--   what the provider accepted in the last minute. But never less than a tenth of the configured one: after a quiet
--   minute little was accepted because few calls were made, and one refused call must not stop nearly all others. It
--   grows by 1 % in the first minute without a 429, and twice as fast in each further minute.
--
-- Both grow only while they are used, because calls that are not made prove nothing.
--
-- Until a first call has been answered, nothing is known of the provider: one call goes, and one more every 5 s.
--
-- Not used for limits that the provider tells (shared/providerLimits). Each 429 counts once a period: a call that was granted before the last counted one adds no information.
-- include rateLimiter/providerLimits
local adaptive = limits and type(limits.adaptive) == 'table' and limits.adaptive
-- Calls at once; nil when only the other limits count.
local function max_calls()
  if limits.calls or not adaptive or provider then return nil end
  if not limiter.answered and next(limits.minute) == nil then
    return 1 + (limiter.first_at and math.floor((now_ms - state('first_at')) / 5000) or 0)
  end
  local found = tonumber(limiter.window)
  if found then return math.min(found, adaptive.most) end
  if next(limits.minute) == nil then return math.min(adaptive.start, adaptive.most) end
end
-- Requests a minute; nil while the configured limit counts.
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
  -- Doubles with each minute since the last 429.
  local speed = 2 ^ math.min(math.floor((now_ms - state('refused_at')) / 60000), 6)
  local calls, requests = max_calls(), max_requests()
  if calls and calls < adaptive.most and counter('cl:') + 1 >= calls / 2 then
    -- Where `rate` limits the calls, `window` only matters right after a block.
    local step = limiter.refused_at and not requests and math.min(1, 0.1 * speed) / calls or 1
    set_state('window', string.format('%.3f', math.min(adaptive.most, calls + step)))
  end
  if requests and accepted_requests() >= requests * 0.9 then
    requests = requests + 0.01 * speed
    if requests >= limits.minute.requests then
      redis.call('HDEL', LIMITER, 'rate')
      limiter.rate = nil
    else
      set_state('rate', string.format('%.3f', requests))
    end
  end
end

-- Keeps a `copy` of each of the provider's rate limit counters. Every request that we send is deducted from the copy.
--
-- Response headers correct the copy. They report how much capacity was left when the request reached the provider. For
-- example, if they report 90 and our copy showed 100 at that moment, we subtract 10. This also accounts for other
-- programs that use the same API key.
--
-- Responses arrive late and in many processes. So each request stores the copy's value in its reservation, for the
-- later comparison. That value (`m`) excludes all corrections. Responses also arrive out of order, so a response is
-- ignored if a newer request has already corrected the copy.
--
-- The state is JSON in the rate limit's `provider` field. Timestamps are Unix time in ms.
--
-- - `refill`, `counts`: see src/base/domain/reportedLimits.ts
-- - `at`: when the copies were last refilled
-- - `n`: the number of responses seen
-- - `mean`, `square`, `ms`: moving averages of the response length, its square and the request duration
-- - `limits`: the copies, by limit name
--
-- Each copy has these fields:
--
-- - `limit`: the provider's limit
-- - `size`: the capacity of a full bucket
-- - `level`: the remaining capacity
-- - `shift`: the sum of all corrections
-- - `newest`: the start time of the newest request that corrected the copy
-- - `ends`: when the provider's window resets
-- - `slides`: for requests, whether the reset times are those of a sliding window (true) or of a token bucket (false)
-- - `released`: for requests, by how many the reserve has shrunk
--
-- Strict rate limits do not use the copies. See docs/development/design.md#rate-limits.

-- The fraction of a provider's limit that is left unused as a safety margin: 20 % for a token bucket, 1 % for a fixed
-- window. The larger margin costs no throughput in the long run, because a bucket keeps refilling at the same rate.
local BUCKET_RESERVE, MINUTE_RESERVE = 0.2, 0.01
-- It does delay the end of a job by 12 s. Requests, unlike tokens, are counted exactly, so each response that confirms the
-- copy releases `RELEASE` requests from their reserve, down to `MIN_RESERVE`. A rejection restores it for `WARY_MS`.
local MIN_RESERVE, RELEASE, WARY_MS = 0.02, 0.5, 600000
-- For providers with fixed rate limit windows: a window is assumed to reset `GUARD_MS` later than reported. The new
-- window's capacity is released gradually over `SPREAD_MS`, so that response headers can reveal a changed limit before
-- all of the capacity is spent.
local GUARD_MS, SPREAD_MS = 1500, 20000
local RISE = 0.2
-- For limits that the provider enforces per second: the allowance for network jitter in ms, and the maximum number of
-- request timestamps stored.
local JITTER_MS, MAX_SENT = 10, 50

local provider = limits and not limits.strict and limiter.provider and cjson.decode(limiter.provider)

-- Returns the lower of the provider's reported limit and the configured limit. Returns a falsy value if the provider
-- has reported no limit.
local function mirrored_limit(name)
  local copy = provider and provider.limits[name]
  return copy and math.min(copy.limit, limits.minute[name] or copy.limit)
end
-- Returns the capacity of a full bucket, which for some providers is less than the per-minute limit.
local function full_level(name) return math.min(provider.limits[name].size, mirrored_limit(name)) end
local function refill()
  if not provider or now_ms <= provider.at then return end
  for name, copy in pairs(provider.limits) do
    local limit = mirrored_limit(name)
    if provider.refill == 'continuous' then
      copy.level = math.min(full_level(name), copy.level + (now_ms - provider.at) * limit / SPANS.m.ms)
    elseif now_ms >= copy.ends then
      copy.ends = copy.ends + SPANS.m.ms * math.ceil((now_ms + 1 - copy.ends) / SPANS.m.ms)
      copy.level, copy.shift, copy.newest = limit, 0, 0
    else
      -- The configured limit may have been lowered during the window.
      copy.level = math.min(copy.level, limit)
    end
  end
  provider.at = now_ms
end
refill()

-- Returns how much the provider deducts from a limit when a request arrives. `n.c` is the number of output tokens that
-- the provider deducts in advance.
local function price(name, n)
  if name == 'requests' then return n.r end
  return (name == 'output' and 0 or n.i) + (name == 'input' and 0 or n.c)
end
-- Estimates how many output tokens the in-flight requests will use. Skips requests whose output the provider has
-- already deducted in advance. Returns two numbers:
-- - the tokens generated so far
-- - the tokens still to be generated, minus the capacity that the provider replenishes in the meantime
--
-- The average number of tokens left in an unfinished response is E[x^2] / (2 E[x]), where x is the response length.
local function pending_responses(limit, is_open)
  local open, left = counter('open:'), provider.square / (2 * provider.mean)
  local per_ms = provider.mean / provider.ms
  local produced = per_ms * math.max(0, open * (now_ms - state('created')) - counter('starts:'))
  local to_come = (open + (is_open and 1 or 0)) * left - limit / SPANS.m.ms * left / per_ms
  return math.min(produced, 3 * open * left), math.max(0, to_come)
end
-- Checks a request limit that the provider enforces per second. `copy.sent` holds the timestamps of the last second's
-- requests. To keep that list short under a high limit, one entry stands for `step` requests. `copy.rest` is how many
-- more requests the newest entry covers.
--
-- Returns the number of requests available, the ms until `missing` more are available, and `step`.
local function each_second(copy, limit, missing)
  local step = math.ceil(limit / 60 / MAX_SENT)
  local max_count = math.max(1, math.floor(limit / 60 / step))
  local span = (max_count * step + step - 1) * SPANS.m.ms / limit + JITTER_MS
  copy.sent, copy.rest = copy.sent or {}, copy.rest or 0
  -- Drop expired entries. `math.abs` also drops future timestamps, which remain after the clock has been set back.
  while copy.sent[1] and math.abs(now_ms - copy.sent[1]) >= span do table.remove(copy.sent, 1) end
  local nth = math.ceil((missing or 1) / step)
  local first = copy.sent[math.min(nth, #copy.sent)] or now_ms
  return (max_count - #copy.sent) * step + copy.rest, first + span * math.ceil(nth / max_count) - now_ms, step
end
local function is_wary() return now_ms - state('refused_at') < WARY_MS end
local function reserve_of(name)
  local released = not is_wary() and provider.limits[name].released or 0
  return math.max(MIN_RESERVE * full_level(name), BUCKET_RESERVE * full_level(name) - released)
end
-- Returns how much of a provider-reported limit a request may use right now.
local function available(name, n)
  local copy, limit = provider.limits[name], mirrored_limit(name)
  if copy.evenly then
    local free = each_second(copy, limit)
    return free > 0 and math.max(free, n.r) or 0
  end
  -- With nothing in flight and a full bucket, waiting cannot free more capacity, so allow the whole limit and let the
  -- provider decide.
  if counter('cl:') == 0 and copy.level > 0.98 * full_level(name) then return limit end
  local free = copy.level
  if name == 'output' or name == 'total' then
    local produced, to_come = pending_responses(limit, n.c < n.o)
    free = free - produced - to_come
  end
  if provider.refill == 'continuous' then return free - reserve_of(name) end
  local begun_ms = SPANS.m.ms - (copy.ends - now_ms)
  return free - limit * (MINUTE_RESERVE + math.max(0, 0.9 - begun_ms / SPREAD_MS))
end
-- Returns the ms until the provider has replenished `missing` units of a limit.
local function until_refilled(name, missing)
  if provider.limits[name].evenly then return select(2, each_second(provider.limits[name], mirrored_limit(name), missing)) end
  if provider.refill == 'continuous' then return missing * SPANS.m.ms / mirrored_limit(name) end
  local copy = provider.limits[name]
  return math.min(copy.ends - now_ms, missing > 0.9 * mirrored_limit(name) and SPANS.m.ms or 1000)
end

local function take(record)
  if not provider then return end
  record.m, record.e = {}, {}
  for name, copy in pairs(provider.limits) do
    if copy.evenly then
      local _, _, step = each_second(copy, mirrored_limit(name))
      if copy.rest == 0 then copy.sent[#copy.sent + 1] = now_ms end
      copy.rest = (copy.rest > 0 and copy.rest or step) - 1
    end
    copy.level = copy.level - price(name, record)
    local produced = provider.counts == 'produced' and name ~= 'requests' and pending_responses(copy.limit) or 0
    record.m[name], record.e[name] = copy.level - produced - copy.shift, copy.ends
  end
end
local function is_same_minute(record, name)
  local copy, ends = provider.limits[name], record.e and record.e[name]
  return provider.refill == 'continuous' or ends and math.abs(copy.ends - ends) < 5000
end
-- Updates our copies of the provider's counters when a request ends. Refunds the request's estimated usage and deducts
-- its actual usage.
local function settle(record, used)
  if not provider then return end
  for name, copy in pairs(provider.limits) do
    if record.m and record.m[name] and is_same_minute(record, name) then
      copy.level = math.min(full_level(name), copy.level + price(name, record) - price(name, used))
    end
  end
end

-- Learns from a response how the limit on requests refills. A bucket is full again as soon as the missing requests have
-- been refilled, whereas a sliding window takes a minute. Near the limit, the two look the same.
local function learn_refill(copy, reported)
  local limit, remaining = reported.limit, reported.remaining
  local slides = remaining + reported.resetMs * limit / SPANS.m.ms > 1.1 * limit
  if slides or remaining > limit / 2 then copy.slides = slides end
end
-- Shrinks the reserve after a response that has found the copy `wrong` by little, and otherwise grows it by that error.
-- The tolerance allows for rounding and for requests that overtake each other. A window needs no confirmation, because
-- `reserve.lua` counts our own requests in it.
local function release_reserve(copy, wrong)
  local surprise = copy.slides and 0 or math.max(0, math.abs(wrong) - 1 - copy.limit / 200)
  local released = math.min((copy.released or 0) + RELEASE, BUCKET_RESERVE * copy.limit) - surprise
  copy.released = copy.slides ~= nil and not is_wary() and math.max(0, released) or nil
end
-- Corrects our copies of the provider's counters from a response's rate limit headers (`reported_limits`, see
-- src/base/domain/reportedLimits.ts). The headers describe the moment when the provider received the request.
local function correct(record, reported_limits, was_refused)
  provider = provider or {at = now_ms, n = 0, mean = 500, square = 500000, ms = 10000, limits = {}}
  provider.refill, provider.counts = reported_limits.refill, reported_limits.counts
  for name, reported_limit in pairs(reported_limits.limits) do
    local copy = provider.limits[name]
    local ends, size = record.at + (reported_limit.resetMs or SPANS.m.ms) + GUARD_MS, reported_limit.limit
    -- Estimate the size of the provider's token bucket: the remaining capacity plus the amount that refills by the
    -- reset time. Reset times may be rounded to seconds, so a size above 90 % of the limit counts as the full limit.
    if reported_limits.refill == 'continuous' and reported_limit.resetMs then
      size = math.max(1, reported_limit.remaining + reported_limit.resetMs * reported_limit.limit / SPANS.m.ms)
      if size > 0.9 * reported_limit.limit then size = reported_limit.limit end
    end
    if copy then copy.size, copy.evenly = size, reported_limit.evenly end
    -- Cap our copy of the provider's counter at the configured limit. Otherwise requests would use the provider's
    -- higher capacity.
    local configured = limits.minute[name] or math.huge
    if not copy then
      provider.limits[name] = {limit = reported_limit.limit, size = size, level = math.min(reported_limit.remaining, configured), shift = 0, newest = record.at, ends = ends, evenly = reported_limit.evenly}
    elseif record.at > copy.newest then
      if reported_limit.limit ~= copy.limit then
        local change = math.min(reported_limit.limit, configured) - mirrored_limit(name)
        local level = provider.refill == 'minute' and copy.level + change or math.min(copy.level, reported_limit.limit)
        copy.shift = copy.shift + level - copy.level
        copy.limit, copy.level, copy.newest = reported_limit.limit, level, now_ms
      elseif record.m and record.m[name] and is_same_minute(record, name) then
        if ends > now_ms and ends < copy.ends then copy.ends = ends end
        local wrong = reported_limit.remaining - record.m[name] - copy.shift - (was_refused and price(name, record) or 0)
        if name == 'requests' then release_reserve(copy, wrong) end
        -- The provider reports more capacity than we expected. Earlier requests may simply not have reached it yet, so
        -- add only a fraction of the surplus. Ignore the surplus if our configured limit is lower than the provider's
        -- limit. Also ignore it for fixed windows, where adding it would gain nothing.
        if wrong > 0 then
          local is_own_limit = mirrored_limit(name) < copy.limit
          wrong = (is_own_limit or provider.refill == 'minute') and 0 or wrong * RISE
        end
        copy.level, copy.shift, copy.newest = copy.level + wrong, copy.shift + wrong, record.at
      end
    end
    if name == 'requests' and provider.refill == 'continuous' and reported_limit.resetMs then
      learn_refill(provider.limits[name], reported_limit)
    end
  end
end
local function learn_length(tokens, ms)
  if not provider then return end
  provider.n = provider.n + 1
  local weight = math.max(0.02, 1 / (provider.n + 5))
  for field, value in pairs({mean = math.max(1, tokens), square = math.max(1, tokens * tokens), ms = math.max(1, ms)}) do
    provider[field] = provider[field] + weight * (value - provider[field])
  end
end
local function write_provider()
  if provider then set_state('provider', cjson.encode(provider)) end
end

-- Blocks a rate limit after the provider has rejected a request, so that no requests are granted for a while. If the
-- provider gives no retry delay, the block lasts 1 s and doubles with each rejection, up to 60 s, until a request
-- succeeds. A new rejection can always extend a block. It can shorten the block only if the rejected request was
-- granted after the previous rejection.
--
-- A block longer than a minute comes from a daily limit, exhausted credits, or an error that may not affect every
-- request. During such a block, one probe request is allowed after a minute and then every ten minutes. A successful
-- probe ends the block.
--
-- ARG.ms: the retry delay, or nil if unknown.
-- ARG.id: the rejected request's reservation ID, or a new ID.
-- ARG.reason: the provider's error message.
-- ARG.overloaded: false if a limit was hit, which also lowers the adaptive limits.
-- Reply: ms until the block ends, or -1 if the rate limit does not exist.
-- include llm/rateLimiter/window
-- include llm/rateLimiter/aimd
-- include llm/rateLimiter/rateLimitCounts
if not limits then return -1 end
local record = load(ARG.id)
local granted_at = record and record.at
-- Escalate the backoff only once per burst of provider rejections. A request that was admitted before the previous
-- rejection is part of the same burst.
local is_new_period
if granted_at then is_new_period = granted_at > state('refused_at') else is_new_period = state('blocked') <= now_ms end
if not (record and record.p) then
  if not granted_at or now_ms - granted_at < SPANS.m.ms then charge(now_ms, {p = record and record.r or 1}, '') end
  if not ARG.overloaded then decrease(is_new_period) end
  if is_new_period then set_state('refusals', int(state('refusals') + 1)) end
  local ms = ARG.ms or is_new_period and math.min(60000, 500 * 2 ^ state('refusals')) or 0
  if is_new_period or now_ms + ms > state('blocked') then
    local is_tried = state('next_try') > 0 and state('blocked') > now_ms
    set_state('blocked', int(now_ms + ms))
    set_state('blocked_reason', ARG.reason)
    if ms <= FIRST_TRY_MS then
      set_state('next_try', 0)
    elseif is_new_period or not is_tried then
      set_state('next_try', int(now_ms + (is_tried and TRY_EVERY_MS or FIRST_TRY_MS)))
    end
  end
  if is_new_period then set_state('refused_at', int(now_ms)) end
  count('pushed_back')
  if is_new_period then count('blocks') end
  if record then
    record.p = true
    redis.call('HSET', KEY.counters, 'h:' .. ARG.id, cjson.encode(record))
  else
    save(ARG.id, {s = 'ended', p = true}, window_end())
  end
end
write()
write_counts()
return int(math.max(0, state('blocked') - now_ms))

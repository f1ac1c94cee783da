-- The provider refused a call: the rate limit grants no calls for a while. Only the answer to a later call
-- shortens a block. Without a time from the provider it takes 1 s, and twice as long each time until a call succeeds,
-- 60 s at most.
--
-- A block of more than a minute comes from a limit of a day, from credits that are used up, or from an answer that does
-- not concern everybody. So one call may try after a minute, and then one every ten minutes. When it succeeds, the block
-- ends.
--
-- KEYS: those of a rate limit. ARGV: ms ('' when unknown); id of the reservation whose call was refused, or a new one;
--   what the provider answered; overloaded ('': its limit was reached, so fewer calls are made from now on).
-- Reply: ms until the block is over, or -1 when the rate limit does not exist.
-- include rateLimiter/window
-- include rateLimiter/aimd
-- include rateLimiter/rateLimitCounts
if not limits then return -1 end
local id = ARGV[2]
local record = load(id)
local granted_at = record and record.at
-- A call that was granted before the last refusal shows nothing new.
local is_new_period
if granted_at then is_new_period = granted_at > state('refused_at') else is_new_period = state('blocked') <= now_ms end
if not (record and record.p) then
  if not granted_at or now_ms - granted_at < SPANS.m.ms then charge(now_ms, {p = record and record.r or 1}, '') end
  if ARGV[4] == '' then decrease(is_new_period) end
  if is_new_period then set_state('refusals', int(state('refusals') + 1)) end
  local ms = tonumber(ARGV[1]) or is_new_period and math.min(60000, 500 * 2 ^ state('refusals')) or 0
  if is_new_period or now_ms + ms > state('blocked') then
    local is_tried = state('next_try') > 0 and state('blocked') > now_ms
    set_state('blocked', int(now_ms + ms))
    set_state('blocked_reason', ARGV[3])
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
    redis.call('HSET', COUNTERS, 'h:' .. id, cjson.encode(record))
  else
    save(id, {s = 'ended', p = true}, window_end())
  end
end
write()
write_counts()
return int(math.max(0, state('blocked') - now_ms))

-- Each queue stores excerpts of its tasks' input in a hash, keyed by task key. A sorted set holds the same task keys,
-- scored by expiry (Unix time in ms). Unfinished tasks get a later expiry, so a full store evicts the excerpts of
-- finished tasks first.
-- include base/redis/clock
local MAX_INPUTS, FINISHED_MS, UNFINISHED_MS = 2000, 86400000, 11 * 86400000

-- Returns the expiry of a stored input, given its task's `state` and `ended` fields.
local function input_expiry(state, ended)
  return int(not state and 0 or ended and ended + FINISHED_MS or now_ms + UNFINISHED_MS)
end

local function trim_inputs(inputs, order)
  local excess = math.max(redis.call('ZCARD', order) - MAX_INPUTS, redis.call('ZCOUNT', order, '-inf', int(now_ms)))
  if excess > 0 then
    redis.call('HDEL', inputs, unpack(redis.call('ZRANGE', order, 0, excess - 1)))
    redis.call('ZREMRANGEBYRANK', order, 0, excess - 1)
  end
  local last = redis.call('ZRANGE', order, -1, -1, 'WITHSCORES')[2]
  for _, key in ipairs(last and {inputs, order} or {}) do redis.call('PEXPIRE', key, int(last - now_ms)) end
end

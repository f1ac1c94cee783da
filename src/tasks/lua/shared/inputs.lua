-- The stored inputs of a queue are a hash by task key, and a sorted set of the same keys by expiry (ms since 1970). The
-- input of an unfinished task expires last, so a full store drops those of finished tasks first.
-- include redis/clock
local MAX_INPUTS, FINISHED_MS, UNFINISHED_MS = 2000, 86400000, 11 * 86400000

-- Sets the expiry of an input, if it is stored, by the fields `state` and `ended` of its task.
local function rank_input(order, task_key, state, ended)
  local expiry = not state and 0 or ended and ended + FINISHED_MS or now_ms + UNFINISHED_MS
  redis.call('ZADD', order, 'XX', int(expiry), task_key)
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

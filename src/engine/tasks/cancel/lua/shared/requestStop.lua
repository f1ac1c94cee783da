-- `request_stop(execution)` asks the triggers to stop an execution: see `stopRequests.ts`. Returns false if one has
-- already done so. The script must declare `STOP_KEYS` and `STOP_ARGS`.
-- include base/redis/clock
local function request_stop(execution)
  local known = redis.call('HGET', KEY.stopStates, execution)
  if known == 'stopped' or known == 'ended' then return false end
  redis.call('HSET', KEY.stopStates, execution, 'requested')
  redis.call('ZADD', KEY.dueStops, int(now_ms), cjson.encode({ARG.taskKey, execution}))
  extend_ttl(KEY.stopStates, ARG.ttlMs)
  extend_ttl(KEY.dueStops, ARG.ttlMs)
  redis.call('PUBLISH', KEY.dueStops, '')
  return true
end

-- `ARG.spared` lists the executions that must not be stopped, each between spaces.
local function is_spared(execution) return string.find(ARG.spared, ' ' .. execution .. ' ', 1, true) ~= nil end

-- `end_tracking(ids, estimates, id)` removes an LLM request from `Keys.inFlightRequests`. It normally returns 0.
--
-- It returns 1 if the request was already removed, or if `claimAbandoned.lua` has marked it as abandoned with a score
-- of 0. In both cases, another process may have recorded the request's estimated cost.
local function end_tracking(ids, estimates, id)
  if id == '' then return 0 end
  local expiry = tonumber(redis.call('ZSCORE', ids, id) or 0)
  redis.call('ZREM', ids, id)
  redis.call('HDEL', estimates, id)
  return expiry == 0 and 1 or 0
end

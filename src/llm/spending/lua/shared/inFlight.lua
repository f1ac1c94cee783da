-- `end_tracking(id)` removes an LLM request from `KEY.inFlight` and `KEY.estimates`. It normally returns 0.
--
-- It returns 1 if the request was already removed, or if `claimAbandoned.lua` has marked it as abandoned with a score
-- of 0. In both cases, another process may have recorded the request's estimated cost.
local function end_tracking(id)
  if not id then return 0 end
  local expiry = tonumber(redis.call('ZSCORE', KEY.inFlight, id) or 0)
  redis.call('ZREM', KEY.inFlight, id)
  redis.call('HDEL', KEY.estimates, id)
  return expiry == 0 and 1 or 0
end

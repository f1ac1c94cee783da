-- Lists the budgets of a day or month that are closest to their limit, and the budgets that have rejected a request.
--
-- ARG.min: the minimum used fraction of the limit, such as 0.8 (applied only if the lists have no maximum length).
-- ARG.most: the maximum length of each list, or 0 for no maximum.
-- Reply: {names of the most used budgets, names of the budgets that rejected a request}.
-- `shares` (the used fraction of each budget) is derived from the other keys, so rebuild it if entries are missing.
if redis.call('ZCARD', KEY.shares) < redis.call('HLEN', KEY.limits) then
  local all = redis.call('HGETALL', KEY.limits)
  for i = 1, #all, 2 do
    local limit = tonumber(all[i + 1])
    redis.call('ZADD', KEY.shares, limit > 0 and (redis.call('ZSCORE', KEY.budgets, all[i]) or 0) / limit or 1, all[i])
  end
  local ttl = redis.call('PTTL', KEY.limits)
  if ttl > 0 then redis.call('PEXPIRE', KEY.shares, ttl) end
end
local fullest = ARG.most > 0 and redis.call('ZRANGE', KEY.shares, -ARG.most, -1) or redis.call('ZRANGEBYSCORE', KEY.shares, ARG.min, '+inf')
local refusing = redis.call('HKEYS', KEY.refused)
if ARG.most > 0 then refusing = {unpack(refusing, 1, math.min(ARG.most, #refusing))} end
return {fullest, refusing}

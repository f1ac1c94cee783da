-- Reads how much of the budgets of a day is used. Those without a limit are left out.
--
-- KEYS: budgets, limits, refused, usage and shares of the day (`Keys.costs`). ARGV: the smallest share that counts, such as
--   0.8. Reply: for each its name; what was spent, and its limit (billionths of a dollar); 1 when it has refused a call at
--   this limit, else 0; and the name of the workflow with this id ('' for none).
local budgets, limits, refused, usage, shares = unpack(KEYS)
-- Version 1.0 does not write them.
if redis.call('ZCARD', shares) < redis.call('HLEN', limits) then
  local all = redis.call('HGETALL', limits)
  for i = 1, #all, 2 do
    local limit = tonumber(all[i + 1])
    redis.call('ZADD', shares, limit > 0 and (redis.call('ZSCORE', budgets, all[i]) or 0) / limit or 1, all[i])
  end
  local ttl = redis.call('PTTL', limits)
  if ttl > 0 then redis.call('PEXPIRE', shares, ttl) end
end
local found, names = {}, redis.call('ZRANGEBYSCORE', shares, ARGV[1], '+inf')
for _, name in ipairs(redis.call('HKEYS', refused)) do
  if tonumber(redis.call('ZSCORE', shares, name) or 0) < tonumber(ARGV[1]) then names[#names + 1] = name end
end
for _, name in ipairs(names) do
  local limit = redis.call('HGET', limits, name) or '0'
  local is_refused = redis.call('HGET', refused, name) == limit
  if is_refused or tonumber(redis.call('ZSCORE', shares, name)) >= tonumber(ARGV[1]) then
    local workflow = redis.call('HGET', usage, 'workflow\n' .. string.match(name, '^[^\n]*') .. '\nname')
    found[#found + 1] = {name, redis.call('ZSCORE', budgets, name) or '0', limit, is_refused and 1 or 0, workflow or ''}
  end
end
return found

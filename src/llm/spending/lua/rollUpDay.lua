-- Moves one batch of a day's costs into its month's totals. The usage hash moves last, because `surveyDays.lua` finds
-- days by that key and would otherwise miss an interrupted roll-up.
--
-- KEY.periods: the day, then the month.
-- ARG.batchSize: the number of tenants per batch.
-- ARG.expiresAt: when the month's keys expire, as Unix time in ms.
-- Reply: 1 when the roll-up is complete, else 0.
-- include llm/spending/usageFields
local day, month = unpack(KEY.periods)
local last = ARG.batchSize - 1
redis.call('HSET', KEY.history, ARG.day, 'rolled_up')
redis.call('HINCRBY', KEY.history, 'revision', 1)

for _, name in ipairs({'tenants', 'unpricedTenants', 'estimatedTenants'}) do
  local from, to = day[name], month[name]
  local batch = redis.call('ZRANGE', from, 0, last, 'WITHSCORES')
  if #batch > 0 then
    for at = 1, #batch, 2 do redis.call('ZINCRBY', to, batch[at + 1], batch[at]) end
    redis.call('ZREMRANGEBYRANK', from, 0, last)
    redis.call('PEXPIREAT', to, ARG.expiresAt)
    return 0
  end
end

local usage = redis.call('HGETALL', day.usage)
for at = 1, #usage, 2 do
  local field, value = usage[at], usage[at + 1]
  if string.sub(field, -5) == '\nname' then
    redis.call('HSET', month.usage, field, value)
  else
    add_usage('HINCRBY', month.usage, field, value)
  end
  if field == 'all\n\ncalls' then redis.call('HINCRBY', KEY.history, 'rolled_up_calls', value) end
end
redis.call('DEL', day.usage)
redis.call('PEXPIREAT', month.usage, ARG.expiresAt)
return 1

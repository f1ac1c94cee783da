-- Stores cancellations, and deletes some that have expired. `store.ts` describes the format.
-- include base/redis/clock
-- No cancellation expires while a task that it may cover is held by a budget.
local cutoff = tonumber(redis.call('ZRANGE', KEY.held, 0, 0, 'WITHSCORES')[2]) or now_ms
local held_ms = redis.call('PTTL', KEY.held)
for _, field in ipairs(redis.call('ZRANGE', KEY.expiries, '-inf', int(cutoff), 'BYSCORE', 'LIMIT', 0, 100)) do
  redis.call('HDEL', KEY.cancellations, field)
  redis.call('ZREM', KEY.expiries, field)
end
for _, entry in ipairs(ARG.entries) do
  local all = {cjson.decode(entry.cancellation)}
  for _, known in ipairs(cjson.decode(redis.call('HGET', KEY.cancellations, entry.field) or '[]')) do
    if known.client == all[1].client and known.content == all[1].content then
      if known.at >= all[1].at then all[1] = known end
    elseif known.at + entry.ttlMs > cutoff then
      all[#all + 1] = known
    end
  end
  redis.call('HSET', KEY.cancellations, entry.field, cjson.encode(all), REVISION, int(now_us))
  redis.call('ZADD', KEY.expiries, int(now_ms + entry.ttlMs), entry.field)
  extend_ttl(KEY.cancellations, math.max(entry.ttlMs, held_ms))
  extend_ttl(KEY.expiries, math.max(entry.ttlMs, held_ms))
end
redis.call('PUBLISH', KEY.cancellations, '')

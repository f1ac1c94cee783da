-- Stores cancellations, and deletes some that have expired. `store.ts` describes the format.
-- include redis/clock
for _, field in ipairs(redis.call('ZRANGE', KEY.expiries, '-inf', int(now_ms), 'BYSCORE', 'LIMIT', 0, 100)) do
  redis.call('HDEL', KEY.cancellations, field)
  redis.call('ZREM', KEY.expiries, field)
end
for _, entry in ipairs(ARG.entries) do
  local all = {cjson.decode(entry.cancellation)}
  for _, known in ipairs(cjson.decode(redis.call('HGET', KEY.cancellations, entry.field) or '[]')) do
    if known.client == all[1].client and known.content == all[1].content then
      if known.at >= all[1].at then all[1] = known end
    elseif known.at + entry.ttlMs > now_ms then
      all[#all + 1] = known
    end
  end
  redis.call('HSET', KEY.cancellations, entry.field, cjson.encode(all), REVISION, int(now_us))
  redis.call('ZADD', KEY.expiries, int(now_ms + entry.ttlMs), entry.field)
  extend_ttl(KEY.cancellations, entry.ttlMs)
  extend_ttl(KEY.expiries, entry.ttlMs)
end
redis.call('PUBLISH', KEY.cancellations, '')

-- Learns the typical response length for one kind of request. A non-strict rate limit reserves this length instead of
-- the maximum length.
--
-- The typical length is the 60th percentile. Tokens are reserved when a request starts, but the provider counts them
-- only when it ends. Reserving early leaves spare capacity at the provider, which covers the longer responses
-- (docs/development/design.md#rate-limits).
--
-- Lengths are kept in a logarithmic histogram. Each bin is 10 % wider than the last, so 100 bins cover 14,000 tokens.
-- At 512 samples all counts are halved, so that recent samples dominate.
--
-- Once there are 20 samples, the result is cached in the field `usual`, so that a reservation reads only one field.
local QUANTILE = 0.6
local function usual(key)
  return tonumber(redis.call('HGET', key, 'usual'))
end
local function learn(key, tokens)
  redis.call('HINCRBY', key, int(math.floor(math.log(math.max(1, tokens)) / math.log(1.1))), 1)
  local all, bins, total = redis.call('HGETALL', key), {}, 0
  for k = 1, #all, 2 do
    local bin, n = tonumber(all[k]), tonumber(all[k + 1])
    if bin then
      bins[#bins + 1] = {bin = bin, n = n}
      total = total + n
    end
  end
  if total >= 20 then
    table.sort(bins, function(one, other) return one.bin < other.bin end)
    local below, at = 0, 1
    while at < #bins and below + bins[at].n < total * QUANTILE do
      below = below + bins[at].n
      at = at + 1
    end
    redis.call('HSET', key, 'usual', int(math.ceil(1.1 ^ (bins[at].bin + 1))))
  end
  if total >= 512 then
    for _, it in ipairs(bins) do
      local half = math.floor(it.n / 2)
      if half == 0 then redis.call('HDEL', key, int(it.bin)) else redis.call('HSET', key, int(it.bin), int(half)) end
    end
  end
  extend_ttl(key, 30 * 86400000)
end

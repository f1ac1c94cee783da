-- `evict_rejected(cache, node, may_be_rejection)` runs when an attempt fails and the cache is kept. If the previous attempt
-- failed in the same node, that node may be rejecting a cached response, for example one that is not valid JSON. The responses
-- that this attempt reused are then evicted, or every further attempt would fail on them too.
--
-- cache: the key of the task's response cache (see responseCache/store.ts), or nil if it has none
-- node: the node in which the attempt failed, or '' if there is none
-- may_be_rejection: false if the failure has another known cause, such as an unavailable server
local function evict_rejected(cache, node, may_be_rejection)
  local fields = cache and redis.call('HKEYS', cache) or {}
  -- A write to a cache that has expired would create a key without a TTL.
  if #fields == 0 then return end
  local evicts = may_be_rejection and node ~= '' and node == redis.call('HGET', cache, 'failed_in')
  for _, field in ipairs(fields) do
    local name = string.match(field, '^reused:(.*)$')
    if name then redis.call('HDEL', cache, field) end
    if name and evicts then redis.call('HDEL', cache, name) end
  end
  redis.call('HSET', cache, 'failed_in', node)
end

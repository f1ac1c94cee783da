-- Removes pending callbacks that have expired without a final attempt. Then evicts callbacks until the rest fit within
-- the memory limit.
--
-- Callbacks are indexed in a tree, by receiver and then by URL. To choose a callback to evict, the script walks down
-- the tree and always takes the branch that uses the most memory. So if callbacks pile up for a receiver that is down,
-- that receiver's callbacks are evicted first.
--
-- Reply:
--   1. whether work is left (1 or 0)
--   2. a list of {recipient, error message}, one per removed callback
-- include engine/callbacks/callbackIndex
-- include engine/callbacks/callbackResult
local BATCH = 100
local failed = {}

local function remove(entry, callback, reason, problem)
  redis.call('ZREM', KEY.pending, entry)
  give_up(KEY.counts, callback, reason, problem)
  failed[#failed + 1] = {callback.to, problem}
end

local expired = redis.call('ZRANGEBYSCORE', KEY.pending, int(-1000 * (now_ms - ARG.maxAgeMs)), '(0', 'WITHSCORES', 'LIMIT', 0, BATCH)
for at = 1, #expired, 2 do
  local callback = decode_callback(expired[at])
  remove(expired[at], callback, 'expired', ARG.expiredProblem)
  remove_from_index(path_of(callback.to), int(expired[at + 1]))
end

local excess = indexed_bytes() - ARG.maxBytes
for _ = 1, BATCH do
  if excess <= 0 then break end
  local path, child = {}, ROOT
  while #path < URL_LEVEL do
    local largest = redis.call('ZRANGEBYSCORE', key_of(child), '-inf', '(0', 'LIMIT', 0, 1)[1]
    if not largest then break end
    path[#path + 1], child = child, string.sub(largest, 2)
  end
  local entry = #path == URL_LEVEL and entry_of(child)
  if entry then remove(entry, decode_callback(entry), 'dropped', ARG.droppedProblem) end
  excess = excess - remove_from_index(path, child)
end
return {(#expired == 2 * BATCH or excess > 0) and 1 or 0, failed}

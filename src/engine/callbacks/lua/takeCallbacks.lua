-- Indexes new callbacks and leases the next due callbacks, in round-robin order at each level of the index.
--
-- ARG.keepMs: how long a callback is kept.
-- Reply:
--   1. ms until the next callback is due (-1 for none, 0 when work is left)
--   2. the size of the indexed callbacks in bytes
--   3. the number of pending callbacks
--   4. 1 if Redis still has the index from earlier runs of this script, otherwise 0
--   5. a list of {permit, entry}, one per leased callback
-- include engine/callbacks/callbackIndex
local lease_until = int(now_ms + ARG.leaseMs)
local BATCH = 100
-- Concurrency limits for each level of the URL tree, from the whole queue down to a single URL. `LIMIT` is a node's
-- maximum number of requests in flight. Once the node has `SHARED` requests in flight, only its idle children may start
-- another. This stops one hanging URL from using all the slots of its server.
local LIMIT = {512, 16, 14, 12, 10, 8}
local SHARED = {128, 14, 12, 10, 8}

-- This removal must be the script's first write. When Redis is out of memory, it rejects a script whose first write
-- could allocate memory, but allows a script that starts by deleting.
redis.call('ZREMRANGEBYSCORE', in_flight, '-inf', int(now_ms))
local arrived = redis.call('ZRANGEBYSCORE', KEY.pending, 0, int(now_ms), 'LIMIT', 0, BATCH)
for _, entry in ipairs(arrived) do
  local callback = decode_callback(entry)
  -- The retry period starts when the task ends. If the task ended more than `keepMs` ago, move its end time forward,
  -- so that the callback still gets one attempt.
  local ended_ms = math.max(tonumber(callback.ended) or now_ms, now_ms - ARG.keepMs)
  add_to_index(entry, path_of(callback.to), ended_ms, now_us)
end

local requests = setmetatable({}, {__index = function() return 0 end})
local function count_request(path)
  for _, node in ipairs(path) do requests[node] = requests[node] + 1 end
end
for _, permit in ipairs(read_permits()) do count_request(permit.path) end

-- `turn` is a logical clock for round-robin order. It advances with each leased callback, so that the URLs that were
-- just served go to the back of the line.
local turn, next_turn, is_blocked = now_us, math.huge, {}

-- Searches the index, a tree of URL parts, for the next callback that may be sent. Returns the callback's path and
-- ticket (ID). If the search reaches an empty tree node, it returns that node instead of a ticket. The caller then
-- removes the node.
local function find(path, is_probing)
  local level, node = #path, path[#path]
  local skipped = 0
  while requests[node] < (is_probing and 1 or LIMIT[level]) do
    local child = redis.call('ZRANGEBYSCORE', key_of(node), 0, int(turn), 'LIMIT', skipped, 1)[1]
    if not child then break end
    if level == URL_LEVEL then return path, child end
    local child_turn = turn
    if not is_blocked[child] and (requests[child] == 0 or requests[node] < SHARED[level]) then
      local first = first_turn(child, 0)
      if not first then return path, child end
      local held_until = tonumber(redis.call('HGET', health_of(child), 'held_until'))
      child_turn = math.max(first, 1000 * (held_until or 0))
      if child_turn <= turn then
        local child_path = {unpack(path)}
        child_path[level + 1] = child
        -- After a pause caused by failures, allow only one request at a time, to probe whether the receiver has
        -- recovered.
        local found, ticket = find(child_path, held_until ~= nil)
        if found then return found, ticket end
        is_blocked[child] = true
      end
    end
    if child_turn > turn then redis.call('ZADD', key_of(node), int(child_turn), child) else skipped = skipped + 1 end
  end
  next_turn = math.min(next_turn, first_turn(node, '(' .. int(turn)) or math.huge)
end

local leased, steps = {}, 0
while #leased < ARG.max and steps < BATCH do
  local path, ticket = find({ROOT})
  if not path then break end
  turn, steps = turn + 1, steps + 1
  remove_from_index(path, ticket, turn)
  local entry = #path == URL_LEVEL and entry_of(ticket)
  if entry then
    local permit = cjson.encode({path = path, to = decode_callback(entry).to, ticket = ticket, lease_until = lease_until})
    redis.call('ZADD', KEY.pending, lease_until, entry)
    redis.call('ZADD', in_flight, lease_until, permit)
    redis.call('PEXPIRE', in_flight, int(ARG.leaseMs))
    count_request(path)
    leased[#leased + 1] = {permit, entry}
  end
end

local count, is_intact = redis.call('ZCARD', KEY.pending), redis.call('EXISTS', KEY.index)
if count > 0 then
  -- Keep the pending set's TTL between one hour and `keepMs` (version 1.1 set 90 days). If the set expired while a
  -- trigger is running, its callbacks would vanish without being reported as abandoned.
  -- @compat 1.1.0 data
  local ttl = redis.call('PTTL', KEY.pending)
  redis.call('PEXPIRE', KEY.pending, int(ttl < 0 and ARG.keepMs or math.min(math.max(ttl, 3600000), ARG.keepMs)))
  redis.call('SET', KEY.index, 1, 'PX', int(ARG.keepMs))
end
local unindexed = redis.call('ZRANGEBYSCORE', KEY.pending, 0, '+inf', 'WITHSCORES', 'LIMIT', 0, 1)[2]
if unindexed then next_turn = math.min(next_turn, 1000 * unindexed) end
if steps == BATCH or steps > 0 and #leased == ARG.max then next_turn = now_us end
local next_ms = next_turn == math.huge and -1 or math.max(0, math.ceil((next_turn - now_us) / 1000))
return {next_ms, indexed_bytes(), count, is_intact, leased}

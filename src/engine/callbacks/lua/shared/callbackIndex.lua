-- The index of a queue's pending callbacks. It decides which callback is sent next and which is dropped first.
--
-- A script that includes this file must have the signature `INDEX` of pending.ts. `KEY.index` is the prefix of all
-- keys of the index.
--
-- A callback stays in the sorted set `KEY.pending` until it is delivered or abandoned. Its score shows its state:
--
-- | score | meaning |
-- |---|---|
-- | a past time (Unix time in ms) | waiting to be indexed, because it is new or its lease has expired |
-- | a future time | being sent, or scheduled for a retry by release 1.1 |
-- | a negative number | indexed |
--
-- The negative number is the callback's unique ID in the index, called its ticket. Its absolute value is roughly the
-- task's end time in microseconds.
--
-- The index is a tree of the parts of the URLs. For `https://shop.example/hooks/a7/done?task=12` the levels are:
--
-- | level | node |
-- |---|---|
-- | 1 root | the queue |
-- | 2 receiver | `https://shop.example` |
-- | 3 section | `/hooks` |
-- | 4 route | `/hooks/*/done?task=*`: the URL without the parts that look like IDs |
-- | 5 first ID | `a7`, which often names a customer |
-- | 6 URL | the whole URL. Its children are the tickets of its callbacks |
--
-- A node is a sorted set with two members for each child:
--   `<child>`: the score is the child's due time (Unix time in microseconds)
--   `#<child>`: the score is the total size of the child's callbacks in bytes, negated
--
-- A `path` is a list of node IDs, starting at the root.
--
-- Release 1.1 sent callbacks without updating the index, and may have left stale tickets. A stale ticket is removed
-- when it becomes due.
-- @compat 1.1.0 data
-- include base/redis/clock
-- include base/redis/fields
local in_flight = KEY.index .. ':in-flight'
local ROOT, RECEIVER_LEVEL, URL_LEVEL = 'root', 2, 6
-- Measured Redis memory overhead, in the index and the pending set, of one callback with a unique URL.
local OVERHEAD_BYTES = 1000

local function key_of(node) return KEY.index .. ':' .. node end
-- Returns the key of the hash in which finishCallback records an index node's failed requests. `failures` counts
-- consecutive failures. If the node's callbacks are paused, `held_until` says until when (Unix time in ms), and
-- `reason` says why.
local function health_of(node) return KEY.index .. ':health:' .. node end

-- Decodes a callback's JSON. This can fail, because cjson rejects unpaired surrogates. The result then has an empty
-- recipient, so that the callback can still be indexed. JavaScript accepts such JSON, so the callback is still sent.
local function decode_callback(entry)
  local is_json, callback = pcall(cjson.decode, entry)
  return is_json and type(callback) == 'table' and type(callback.to) == 'string' and callback or {to = ''}
end

local function path_of(recipient)
  local origin, rest = string.match(recipient, '^([^/ ]*/?/?[^/?# ]*)([^# ]*)')
  local first_id
  local route = string.gsub(rest, '[^/?&=]+', function(part)
    if #part < 20 and not string.find(part, '%d') or string.find(part, '^v%d$') then return part end
    first_id = first_id or part
    return '*'
  end)
  local path = {ROOT}
  for level, part in ipairs({origin, string.match(route, '^/?[^/?]*'), route, first_id or '', rest}) do
    path[level + 1] = string.sub(redis.sha1hex(path[level] .. ' ' .. part), 1, 16)
  end
  return path
end

-- Adds a callback to the index, due at `due_us`. Its expiry is measured from `ended_ms`, the task's end time.
local function add_to_index(entry, path, ended_ms, due_us)
  local offset, ticket = tonumber(string.sub(redis.sha1hex(entry), 1, 5), 16), nil
  repeat
    ticket, offset = int(-1000 * ended_ms - offset), offset + 1
  until redis.call('ZCOUNT', KEY.pending, ticket, ticket) == 0
  redis.call('ZADD', KEY.pending, ticket, entry)
  for level, node in ipairs(path) do
    local key, child = key_of(node), path[level + 1] or ticket
    local turn = tonumber(redis.call('ZSCORE', key, child))
    if not turn or due_us < turn then redis.call('ZADD', key, int(due_us), child) end
    redis.call('ZINCRBY', key, -(#entry + OVERHEAD_BYTES), '#' .. child)
    redis.call('PEXPIRE', key, INDEX_TTL_MS)
  end
end

local function entry_of(ticket) return redis.call('ZRANGEBYSCORE', KEY.pending, ticket, ticket)[1] end

-- Returns the earliest due time (in microseconds, at least `min`) among an index node's children, or nil.
local function first_turn(node, min)
  return tonumber(redis.call('ZRANGEBYSCORE', key_of(node), min, '+inf', 'WITHSCORES', 'LIMIT', 0, 1)[2])
end

-- Removes `child` (a callback's ID or an empty node) from the index tree, and returns the bytes freed. `path` lists the
-- child's ancestors, starting at the root. If `next_turn` is given, each ancestor also moves behind its siblings in the
-- round-robin order.
local function remove_from_index(path, child, next_turn)
  local freed, turn = 0, nil
  for level = #path, 1, -1 do
    local key = key_of(path[level])
    if turn then
      redis.call('ZINCRBY', key, freed, '#' .. child)
      if next_turn then redis.call('ZADD', key, int(math.max(turn, next_turn)), child) end
    else
      freed = -(tonumber(redis.call('ZSCORE', key, '#' .. child)) or 0)
      redis.call('ZREM', key, child, '#' .. child)
    end
    child, turn = path[level], first_turn(path[level], 0)
  end
  return freed
end

local function indexed_bytes()
  local sizes, bytes = redis.call('ZRANGEBYSCORE', key_of(ROOT), '-inf', '(0', 'WITHSCORES'), 0
  for at = 2, #sizes, 2 do bytes = bytes - sizes[at] end
  return bytes
end

-- Returns one record (a "permit") for each callback request in flight. It holds the recipient, `to`, and the callback's
-- `path` in the index tree. The records are stored as JSON in a sorted set, scored by lease expiry.
local function read_permits()
  local permits = redis.call('ZRANGEBYSCORE', in_flight, '(' .. int(now_ms), '+inf')
  for at, permit in ipairs(permits) do permits[at] = cjson.decode(permit) end
  return permits
end

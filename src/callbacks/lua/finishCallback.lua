-- Records the result of a callback attempt and releases its concurrency permit. If the URL is failing, callbacks to it
-- are paused. The script is idempotent.
--
-- KEYS: see shared/callbackIndex.
-- ARGV:
--   1. the permit, as returned by takeCallbacks
--   2. the callback's entry in the pending set
--   3. the next step: delivered | retry | gone | expired
--   4. the error message ('' for none)
--   5. the retry delay in ms
--   6. the receiver's health (see `ReceiverHealth`)
--   7. the Retry-After delay in ms (0 for none)
--   8. a jitter factor
-- Reply: 1, or 0 when another process has taken over or finished the callback.
-- include callbacks/callbackIndex
-- include callbacks/callbackResult
local permit, entry, next_step, problem, health = cjson.decode(ARGV[1]), ARGV[2], ARGV[3], ARGV[4], ARGV[6]
local retry_after_ms, jitter, path = tonumber(ARGV[7]), tonumber(ARGV[8]), permit.path
local FIRST_HOLD_MS, MAX_HOLD_MS, FORGET_MS = 1000, 30000, 600000
-- Callback URLs form a tree of groups. Callbacks to a whole group are paused once this many of its direct members (URLs
-- or subgroups) fail in a row.
local FAILING_CHILDREN = 10

local function hold(node, ms)
  local key = health_of(node)
  if now_ms + ms <= (tonumber(redis.call('HGET', key, 'held_until')) or 0) then return end
  redis.call('HSET', key, 'held_until', int(now_ms + ms), 'reason', problem)
  extend_ttl(key, ms + FORGET_MS)
end

-- Counts a failed request against `node`, a callback URL or group of URLs. Returns whether it is the node's first
-- failure.
--
-- Once the count reaches `threshold`, the node is paused with exponential backoff. Failures during a pause are ignored,
-- because those requests were sent before the pause began.
local function count_failure(node, threshold, is_new_child)
  local key = health_of(node)
  local held_until = tonumber(redis.call('HGET', key, 'held_until'))
  if held_until and held_until > now_ms or not held_until and not is_new_child then return false end
  local failures = redis.call('HINCRBY', key, 'failures', 1)
  extend_ttl(key, FORGET_MS)
  if failures >= threshold then hold(node, math.min(FIRST_HOLD_MS * 2 ^ (failures - threshold), MAX_HOLD_MS) * jitter) end
  return failures == 1
end

-- Clears the failure count of `node`, a callback URL or group of URLs. Does nothing while the node is paused: a
-- response that arrives then belongs to an earlier request, so it does not prove recovery.
local function recover(node)
  local key = health_of(node)
  if (tonumber(redis.call('HGET', key, 'held_until')) or 0) <= now_ms then redis.call('DEL', key) end
end

local function update_health()
  if health == 'unknown' then return end
  local receiver = path[RECEIVER_LEVEL]
  if health == 'throttling' then
    if retry_after_ms > 0 then hold(receiver, retry_after_ms) else count_failure(receiver, 1, true) end
    return
  end
  recover(receiver)
  local is_new_child = true
  for level = URL_LEVEL, RECEIVER_LEVEL + 1, -1 do
    if health == 'responding' then
      recover(path[level])
    elseif level == URL_LEVEL then
      is_new_child = count_failure(path[level], 1, true)
    elseif health == 'unavailable' then
      -- Connection errors and HTTP 502 to 504 also count towards pausing the whole group of URLs. Timeouts do not
      -- count, because a paused group is probed with only one request at a time. If that request went to a hanging URL,
      -- the group's healthy URLs would have to wait for it.
      is_new_child = count_failure(path[level], FAILING_CHILDREN, is_new_child)
    end
  end
end

if redis.call('ZREM', in_flight, ARGV[1]) == 1 then update_health() end
local callback = decode_callback(entry)
if next_step == 'delivered' then
  record_result(callback, 'called')
  return redis.call('ZREM', pending, entry)
end
if tonumber(redis.call('ZSCORE', pending, entry)) ~= tonumber(permit.lease_until) then return 0 end
if next_step == 'retry' then
  if problem ~= '' then record_result(callback, problem) end
  add_to_index(entry, path, tonumber(callback.ended) or now_ms, now_us + 1000 * ARGV[5])
else
  redis.call('ZREM', pending, entry)
  give_up(counts, callback, next_step, problem)
end
return 1

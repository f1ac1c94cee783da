-- Records the result of a callback attempt and releases its concurrency permit. If the URL is failing, callbacks to it
-- are paused. The script is idempotent.
--
-- ARG.permit, ARG.entry: as returned by takeCallbacks.
-- ARG.pauseMs: the Retry-After delay (0 for none). See `Verdict` for this and the other results of the attempt.
-- ARG.jitter: a factor for the backoff.
-- Reply: 1, or 0 when another process has taken over or finished the callback.
-- include engine/callbacks/callbackIndex
-- include engine/callbacks/callbackResult
local permit = cjson.decode(ARG.permit)
local path = permit.path
local FIRST_HOLD_MS, MAX_HOLD_MS, FORGET_MS = 1000, 30000, 600000
-- Callback URLs form a tree of groups. Callbacks to a whole group are paused once this many of its direct members (URLs
-- or subgroups) fail in a row.
local FAILING_CHILDREN = 10

local function hold(node, ms)
  local key = health_of(node)
  if now_ms + ms <= (tonumber(redis.call('HGET', key, 'held_until')) or 0) then return end
  redis.call('HSET', key, 'held_until', int(now_ms + ms), 'reason', ARG.problem)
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
  if failures >= threshold then hold(node, math.min(FIRST_HOLD_MS * 2 ^ (failures - threshold), MAX_HOLD_MS) * ARG.jitter) end
  return failures == 1
end

-- Clears the failure count of `node`, a callback URL or group of URLs. Does nothing while the node is paused: a
-- response that arrives then belongs to an earlier request, so it does not prove recovery.
local function recover(node)
  local key = health_of(node)
  if (tonumber(redis.call('HGET', key, 'held_until')) or 0) <= now_ms then redis.call('DEL', key) end
end

local function update_health()
  if ARG.health == 'unknown' then return end
  local receiver = path[RECEIVER_LEVEL]
  if ARG.health == 'throttling' then
    if ARG.pauseMs > 0 then hold(receiver, ARG.pauseMs) else count_failure(receiver, 1, true) end
    return
  end
  recover(receiver)
  local is_new_child = true
  for level = URL_LEVEL, RECEIVER_LEVEL + 1, -1 do
    if ARG.health == 'responding' then
      recover(path[level])
    elseif level == URL_LEVEL then
      is_new_child = count_failure(path[level], 1, true)
    elseif ARG.health == 'unavailable' then
      -- Connection errors and HTTP 502 to 504 also count towards pausing the whole group of URLs. Timeouts do not
      -- count, because a paused group is probed with only one request at a time. If that request went to a hanging URL,
      -- the group's healthy URLs would have to wait for it.
      is_new_child = count_failure(path[level], FAILING_CHILDREN, is_new_child)
    end
  end
end

if redis.call('ZREM', in_flight, ARG.permit) == 1 then update_health() end
local callback = decode_callback(ARG.entry)
if ARG.next == 'delivered' then
  record_result(callback, 'called')
  return redis.call('ZREM', KEY.pending, ARG.entry)
end
if tonumber(redis.call('ZSCORE', KEY.pending, ARG.entry)) ~= tonumber(permit.lease_until) then return 0 end
if ARG.next == 'retry' then
  if ARG.problem ~= '' then record_result(callback, ARG.problem) end
  add_to_index(ARG.entry, path, tonumber(callback.ended) or now_ms, now_us + 1000 * ARG.retryInMs)
else
  redis.call('ZREM', KEY.pending, ARG.entry)
  give_up(KEY.counts, callback, ARG.next, ARG.problem)
end
return 1

-- One key may name several pieces of work, one after another, such as the updates of one customer. For acquireLease,
-- with its `window`, `grace`, `is_strict` and `channel`.
--
-- `order_of(key, delivery, task)` compares a delivery with the work that the key names now:
--
-- | reply | when |
-- |---|---|
-- | nil | it belongs to the current work |
-- | duplicate state | it belongs to earlier work |
-- | waiting_for_key ms | it is other work, and must wait for the current work, or for work that was sent before it |
-- | next | it is other work that can start now; or the same content, sent later than the window after its end |
-- | conflict state | it is other work, and that is an error |
--
-- A delivery is recognised by its message id and content as long as the key is remembered, because some producers use
-- the id of what changed. A redelivery without an id is recognised by its content.
--
-- Only the first of those that wait in one process may be next: `delivery.rank` is empty for the others.
--
-- `start_next(key, task, is_replay)` deletes the current work, except the names of its messages, and returns the fence
-- and the TTL of the next. The names of work that never ended are not kept: one of its messages may still arrive and must
-- not be dropped. A replay keeps the history and the usage too: people want to see what happened before, and what all
-- of it cost.
-- include tasks/endTask
-- include redis/fingerprint
-- include tasks/history
-- include tasks/messageName
-- include redis/usage
local MAX_PAST = 4000
-- How long others wait for earlier work of which nothing is heard, ms.
local AHEAD_MS = 60000
-- After a pause, `grace` exceeds its usual five minutes by the time for which messages were held up.
local late_ms = math.max(0, grace - 300000)
local POLL_MS = 1000

local function has(list, name) return list and string.find('\n' .. list .. '\n', '\n' .. name .. '\n', 1, true) end

-- Whether a message belongs to the dead letter whose replay is the current work. After RabbitMQ was restored from a backup
-- it may be the only one left.
local function is_replay_of(task, delivery, name)
  return task.earlier and task.state ~= 'done' and task.state ~= 'canceled' and (delivery.is_marked or has(task.past, name))
end

-- The key of a retry or wait-limit message whose task has ended and was replaced (`Keys.endedMessage`). Such a message may
-- return after days, when `past` has long forgotten it.
local function marker_of(key, id) return string.match(key, '^.*}') .. ':ended-message:' .. id end

-- Whether an early Cancel applies to a delivery: to the first that arrives, and to all that were sent before the Cancel.
local function is_canceled_early(task, delivery, is_later)
  if not is_early_cancel(task) then return false end
  if not task.fingerprint then return not is_later end
  local sent = delivery.replays == '' and tonumber(delivery.sent)
  -- An AMQP timestamp has whole seconds, so the message may be up to a second younger.
  return sent and sent + (sent % 1000 == 0 and 1000 or 0) < (tonumber(task.ended) or 0)
end

local function order_of(key, delivery, task)
  local id, state = delivery.id, task.state
  local same_content = task.fingerprint and not is_other_content(task, delivery.fingerprint)
  local name = name_of(id, delivery.fingerprint)
  local current = task.ids or name_of(task.id or '', task.fingerprint or '')
  -- Only the end is compared: a message without an id gets one when it is requeued.
  local is_ahead = task.ahead and string.sub(name, -#task.ahead) == task.ahead
  local is_past = delivery.is_marked or delivery.replays == '' and (id ~= '' or delivery.seen) and has(task.past, name) and not is_ahead
  if is_past and not has(current, name) and not (same_content and is_replay_of(task, delivery, name)) then
    return 'duplicate', 'done'
  end
  -- The clock of a sender may be fast.
  local sent = math.min(tonumber(delivery.sent) or now_ms, now_ms)
  local ended = (state == 'done' or state == 'dead_lettered' or state == 'canceled') and (tonumber(task.ended) or now_ms)
  local is_later = ended and sent > ended + window
  if is_canceled_early(task, delivery, is_later) then
    set_fingerprint(key, task, delivery.fingerprint)
    local ids = task.ids and task.ids .. '\n' .. name or name
    if not has(task.ids, name) and #ids <= MAX_PAST then redis.call('HSET', key, 'ids', ids) end
    return 'duplicate', state
  end
  -- Version 1.1 did not record whose success this is. Only a task that had the key has delayed messages; any other message,
  -- even a redelivered one, may have been waiting for the key.
  if state == 'done' and not task.fingerprint and delivery.is_delayed then
    set_fingerprint(key, task, delivery.fingerprint)
    return nil
  end
  local is_known = id == '' and delivery.seen and not (is_later and delivery.sent ~= '')
    or id ~= '' and (id == task.id or id == task.retry_id or id == task.from or id == task.previous_id or has(task.ids, name))
  if same_content and (is_known or delivery.replays ~= '') then return nil end

  local rank = tonumber(delivery.rank)
  if is_ahead and not rank then
    -- It was the first of its process, and comes again behind others.
    redis.call('HDEL', key, 'ahead')
    wake_waiters(key, task)
    task.ahead, is_ahead = nil, false
  end
  local other_is_ahead = not rank
    or task.ahead and not is_ahead and task.ahead_until + late_ms > now_ms and tonumber(task.ahead_sent) <= rank
  if same_content and not other_is_ahead then
    if is_later and (state ~= 'dead_lettered' or task.published == '1') then return 'next' end
    return nil
  end
  if is_strict and task.fingerprint and not same_content and state ~= 'dead_lettered' and state ~= 'canceled' then return 'conflict', state end

  local wait
  if state == 'running' then
    -- After the grace period no message is left that could take over an expired lease. A reported outcome must be
    -- settled first.
    wait = (task.outcome or now_ms <= (tonumber(task.lease_until) or 0) + grace) and POLL_MS
  elseif not ended then
    local retry_at = tonumber(task.retry_at) or 0
    wait = (task.outcome or now_ms <= retry_at + grace) and math.max(POLL_MS, retry_at - now_ms)
  elseif state == 'dead_lettered' and task.published ~= '1' then
    -- Whoever publishes its dead letter needs its state.
    wait = now_ms <= ended + grace and POLL_MS
  end
  if not wait and other_is_ahead then wait = POLL_MS end
  if not wait then return 'next' end
  if not other_is_ahead then
    redis.call('HSET', key, 'ahead', name, 'ahead_sent', int(rank), 'ahead_until', int(now_ms + wait + AHEAD_MS))
  end
  register_wake_channel(key, task, channel)
  return 'waiting_for_key', int(wait)
end

local function history_before_replay(key, task)
  local before = read_fields(key, 'earlier', 'history', 'error', 'error_node', 'error_status', 'first_seen')
  local is_cut = before.earlier and #before.earlier >= MAX_HISTORY or nil
  local began = {at = tonumber(before.first_seen) or now_ms, attempt = 1, cut = is_cut}
  local ended = {at = tonumber(task.ended) or now_ms, reason = task.reason, error = before.error, node = before.error_node,
    status = tonumber(before.error_status), failed = tonumber(task.attempts)}
  local history = cjson.encode(began) .. ',' .. (before.history and before.history .. ',' or '') .. with_run(key, cjson.encode(ended))
  return before.earlier and not is_cut and before.earlier .. ',' .. history or history
end

-- What a replay takes over from the work that it repeats.
local KEPT = {'conversation', 'answers', 'swarm', 'swarm_root_cost', unpack(USAGE_FIELDS)}

-- Only messages that the task scheduled itself: the first one in `ids` is the sender's.
local function mark_delayed_messages(key, task, ms)
  if not task.fence then return end
  local function mark(id)
    -- A released retry already has a marker, whose value must stay.
    if not redis.call('SET', marker_of(key, id), 1, 'PX', ms, 'NX') then extend_ttl(marker_of(key, id), ms) end
  end
  for id in string.gmatch(task.ids or '', '\n([^\n]*)#') do mark(id) end
  -- `ids` may have been full.
  if task.retry_id then mark(task.retry_id) end
end

local function start_next(key, task, is_replay)
  -- The record outlives every delayed message of its tasks.
  local left_ms = int(math.max(redis.call('PTTL', key), tonumber(ttl)))
  -- If the dead letter was never published, the message that it replaces is the only one left.
  local has_ended = task.ended and task.fingerprint and (task.state ~= 'dead_lettered' or task.published == '1' or is_replay)
  if has_ended then mark_delayed_messages(key, task, left_ms) end
  local names = has_ended and (task.ids or name_of(task.id or '', task.fingerprint))
  local past = task.past and names and task.past .. '\n' .. names or task.past or names or ''
  if #past > MAX_PAST then past = string.match(string.sub(past, -MAX_PAST), '\n(.*)') or '' end
  local earlier = is_replay and history_before_replay(key, task)
  local kept = is_replay and read_fields(key, unpack(KEPT)) or {}
  kept.not_done = task.not_done
  redis.call('DEL', key)
  -- Now another is the next one.
  wake_waiters(key, task)
  if past ~= '' then redis.call('HSET', key, 'past', past) end
  if earlier then redis.call('HSET', key, 'earlier', earlier) end
  for name, value in pairs(kept) do redis.call('HSET', key, name, value) end
  return next_fence(task.fence), left_ms
end

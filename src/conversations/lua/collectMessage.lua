-- Adds a message to its conversation's mailbox, unless it is a duplicate or has been cancelled. Idempotent.
--
-- KEYS:
--   1. and 2. the conversation's keys (see shared/conversation)
--   3. the index entry for the message's idempotency key
--   4. the index entry for the chat ID
--   5. the hash of the task, if any, that has the same idempotency key as the message
--   6. the hash of the task, if any, that has the chat ID as its idempotency key
-- ARGV, as name-value pairs:
--   - chat, tenant, client: identify the conversation
--   - name, id, fingerprint, legacy, sent, position, deadline, body, header_bytes, callbacks: the message (see
--     shared/conversation). `body` is omitted when Redis is low on memory.
--   - content: the content hash that the message would have as a standalone task
--   - is_redelivered, is_canceled: flags of the message
--   - is_key_chat: set if the message's idempotency key equals the chat ID
--   - sent_exactly: the send time in ms, if a cancellation of the whole chat may apply to the message
--   - copy_ms: the maximum time until the message's backup copy returns
--   - window, retention, dead_retention, max_messages: the trigger's settings
--   - stops: the pub/sub channel that aborts a running task; only set in restart mode
-- Reply: one of these lists.
--
-- | reply | meaning |
-- |---|---|
-- | {'collected', run} | publish a backup copy. `run` is the key of the conversation's unfinished task, or '' |
-- | {'duplicate', state} | drop the message |
-- | {'task'} | the message has already started as a standalone task, so process it as such |
-- | {'full'} | Redis is low on memory, and nothing was stored |
-- include conversations/conversation
-- include conversations/addCallbacks
-- include conversations/withdraw
local given = named_arguments()
local name, key, window = given.name, message_key(given.name), tonumber(given.window)
-- Cap the send time at the current time, because the sender's clock may be ahead.
local sent = math.min(tonumber(given.sent), now_ms)

local function repeat_message(known)
  local run = known.run and read_fields(task_key(known.run), 'state') or {}
  -- The sender of a duplicate message also gets a callback.
  if given.callbacks then add_callbacks(name, known, given.callbacks) end
  -- On a redelivery, tell the caller to publish the message's backup copy to RabbitMQ again. The process that stored
  -- the message may have crashed before publishing the copy.
  if needs_copy(known) and (given.is_redelivered or given.position == known.position) then
    expect_copy(name, known, tonumber(given.copy_ms))
    return {'collected', conversation.run or ''}
  end
  return {'duplicate', run.state or (known.closed_at and 'done' or 'waiting')}
end

-- Returns whether this message or its conversation was cancelled before the message arrived. Such an early cancellation
-- is stored as a task hash without a `fence` field.
--
-- A cancellation may apply to only one message or conversation. To enforce this, the function writes `claimant` to the
-- hash, and from then on returns false for any other claimant.
local function claims_early_cancel(hash, claimant, is_covered)
  local cancel = read_fields(hash, 'state', 'fence', 'fingerprint', 'ended', 'conversation')
  if cancel.state ~= 'canceled' or cancel.fence or cancel.conversation then return false end
  if cancel.fingerprint and cancel.fingerprint ~= claimant or not is_covered(tonumber(cancel.ended)) then return false end
  redis.call('HSET', hash, 'fingerprint', claimant)
  return true
end

local function is_canceled()
  local function is_sent_before(time) return given.sent_exactly and time and tonumber(given.sent_exactly) < time end
  local function is_within_window(time) return sent <= time + window end
  return given.is_canceled or is_sent_before(tonumber(conversation.canceled_at))
    or claims_early_cancel(KEYS[6], conversation_id, is_sent_before)
    or not given.is_key_chat and claims_early_cancel(KEYS[5], given.content, is_within_window)
end

local function store()
  local fields = {'conversation', conversation_id, 'index', KEYS[3], 'collected_at', int(now_ms)}
  for _, field in ipairs({'id', 'fingerprint', 'legacy', 'sent', 'position', 'deadline', 'body', 'header_bytes', 'callbacks'}) do
    if given[field] then
      fields[#fields + 1] = field
      fields[#fields + 1] = given[field]
    end
  end
  -- Write the message hash last, because it marks the message as stored. This script can fail midway during a Redis
  -- Cluster slot migration. If the hash were written first, a retry would drop the half-stored message as a duplicate.
  redis.call('DEL', key)
  redis.call('SET', KEYS[3], name, 'PX', int(unfinished_ttl()))
  redis.call('ZADD', mailbox, given.sent, given.position)
  keep_conversation(unfinished_ttl())
  schedule(now_ms)
  redis.call('HSET', key, unpack(fields))
end

-- In restart mode, replaces the conversation's current task with a task that also includes the new message. A task
-- that has not started is cancelled immediately. A running task is asked to abort, and is only replaced if its
-- execution then fails.
local function start_again()
  if not given.stops or (tonumber(conversation.restart_until) or 0) < now_ms then return end
  local _, spaces = string.gsub(conversation.messages, ' ', '')
  if spaces + 1 + redis.call('ZCARD', mailbox) > tonumber(given.max_messages) then return end
  local run_key = task_key(conversation.run)
  local run = read_fields(run_key, 'state', 'fence', 'fingerprint')
  if run.fingerprint and not run.state then
    withdraw(run_key)
    close_finished_run()
  elseif run.state == 'running' and can_start_again(run_key) then
    redis.call('HSET', run_key, 'stop', 1, 'withdrawing', run.fence)
    redis.call('PUBLISH', given.stops, conversation.run)
  end
end

-- If version 1.1 had already assigned this message to a task, move it to the front of the mailbox. Use its position in
-- that task's message list, because RabbitMQ may redeliver the messages in any order.
local legacy_rank = given.legacy and string.find(redis.call('HGET', KEYS[6], 'lines') or '', given.legacy, 1, true)
if legacy_rank then given.sent, given.position = '0', string.format('%016d:%s', legacy_rank, name) end

close_finished_run()
local known = read_fields(key, 'position', 'id', 'run', 'closed_at')
local is_after_window = known.closed_at and sent > known.closed_at + window and not (given.id and given.id == known.id)
if known.position and not is_after_window then return repeat_message(known) end
local own = read_fields(KEYS[5], 'id', 'lines', 'fingerprint')
if given.id and own.id == given.id and own.fingerprint == given.content and not own.lines then return {'task'} end
if not given.body then return {'full'} end

update({
  chat = given.chat, tenant = given.tenant or '', client = given.client or '', chat_index = KEYS[4], chat_task = KEYS[6],
  retention = given.retention, dead_retention = given.dead_retention,
})
store()
if is_canceled() then
  end_message(name, 'canceled', given.callbacks)
  return {'duplicate', 'canceled'}
end
expect_copy(name, {}, tonumber(given.copy_ms))
start_again()
return {'collected', conversation.run or ''}

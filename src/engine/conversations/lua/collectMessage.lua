-- Adds a message to its conversation's mailbox, unless it is a duplicate or has been cancelled. Idempotent.
--
-- KEY.messageIndex, KEY.chatIndex: the index entries for the message's idempotency key and for the chat ID
-- KEY.ownTask: the hash of the task, if any, that has the same idempotency key as the message
-- KEY.chatTask: the hash of the task, if any, that has the chat ID as its idempotency key
-- ARG.name to ARG.callbacks: the message (see shared/conversation). `ARG.body` is nil when Redis is low on memory.
-- ARG.content: the content hash that the message would have as a standalone task
-- ARG.isKeyChat: the message's idempotency key equals the chat ID
-- ARG.sentExactly: the send time in ms, if a cancellation of the whole chat may apply to the message
-- ARG.sentAfterCancel: the time of a cancellation that preceded this message, if the message may be a resend
-- ARG.sender, ARG.canceledBy: who sent the message, and who issued that cancellation
-- ARG.copyMs: the maximum time until the message's backup copy returns
-- ARG.windowMs to ARG.maxMessages: the trigger's settings
-- ARG.stops: the pub/sub channel that aborts a running task; only set in restart mode
-- Reply: one of these lists.
--
-- | reply | meaning |
-- |---|---|
-- | {'collected', run} | publish a backup copy. `run` is the key of the conversation's unfinished task, or '' |
-- | {'duplicate', state} | drop the message |
-- | {'task'} | the message has already started as a standalone task, so process it as such |
-- | {'full'} | Redis is low on memory, and nothing was stored |
-- include engine/conversations/conversation
-- include engine/conversations/addCallbacks
-- include engine/conversations/withdraw
local key = message_key(ARG.name)
-- Cap the send time at the current time, because the sender's clock may be ahead.
local sent = math.min(tonumber(ARG.sent), now_ms)

local function repeat_message(known)
  local run = known.run and read_fields(task_key(known.run), 'state') or {}
  -- The sender of a duplicate message also gets a callback.
  if ARG.callbacks then add_callbacks(ARG.name, known, ARG.callbacks) end
  -- On a redelivery, tell the caller to publish the message's backup copy to RabbitMQ again. The process that stored
  -- the message may have crashed before publishing the copy.
  if needs_copy(known) and (ARG.isRedelivered or ARG.position == known.position) then
    expect_copy(ARG.name, known, ARG.copyMs)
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
  local cancel = read_fields(hash, 'state', 'fence', 'fingerprint', 'ended', 'conversation', 'resendable')
  if cancel.state ~= 'canceled' or cancel.fence or cancel.conversation then return false end
  if cancel.fingerprint and cancel.fingerprint ~= claimant or not is_covered(tonumber(cancel.ended), cancel) then return false end
  redis.call('HSET', hash, 'fingerprint', claimant)
  return true
end

local function is_canceled()
  local function is_sent_before(time) return ARG.sentExactly and time and ARG.sentExactly < time end
  local function is_within_window(time, cancel) return not cancel.resendable and sent <= time + ARG.windowMs end
  return ARG.isCanceled or is_sent_before(tonumber(conversation.canceled_at))
    or claims_early_cancel(KEY.chatTask, conversation_id, is_sent_before)
    or not ARG.isKeyChat and claims_early_cancel(KEY.ownTask, ARG.content, is_within_window)
end

-- Like `is_resend` in lifecycle/lua/shared/resends.lua, for a chat message.
local function is_resend(known)
  local may_be_same = ARG.id == known.id and (ARG.id or ARG.isRedelivered) or ARG.position == known.position
  if not known.closed_at or not known.run or may_be_same or ARG.isCanceled then return false end
  if ARG.sender and ARG.sender == known.sender and string.match(ARG.sender, '^[^:]*') ~= ARG.canceledBy then return false end
  local run = read_fields(task_key(known.run), 'state', 'ended')
  if run.state == 'canceled' and ARG.sentAfterCancel and tonumber(known.sent) <= ARG.sentAfterCancel then return true end
  return ARG.runsResends and (run.state == 'canceled' or run.state == 'dead_lettered') and sent > tonumber(run.ended)
end

local function store()
  local fields = {'conversation', conversation_id, 'index', KEY.messageIndex, 'collected_at', int(now_ms)}
  for field, value in pairs({
    id = ARG.id, fingerprint = ARG.fingerprint, legacy = ARG.legacy, sent = ARG.sent, position = ARG.position,
    deadline = ARG.deadline, body = ARG.body, header_bytes = ARG.headerBytes, callbacks = ARG.callbacks, sender = ARG.sender,
  }) do
    fields[#fields + 1] = field
    fields[#fields + 1] = value
  end
  -- Write the message hash last, because it marks the message as stored. This script can fail midway during a Redis
  -- Cluster slot migration. If the hash were written first, a retry would drop the half-stored message as a duplicate.
  redis.call('DEL', key)
  redis.call('SET', KEY.messageIndex, ARG.name, 'PX', int(unfinished_ttl()))
  redis.call('ZADD', KEY.mailbox, ARG.sent, ARG.position)
  keep_conversation(unfinished_ttl())
  schedule(now_ms)
  redis.call('HSET', key, unpack(fields))
end

-- In restart mode, replaces the conversation's current task with a task that also includes the new message. A task
-- that has not started is cancelled immediately. A running task is asked to abort, and is only replaced if its
-- execution then fails.
local function start_again()
  if not ARG.stops or (tonumber(conversation.restart_until) or 0) < now_ms then return end
  local _, spaces = string.gsub(conversation.messages, ' ', '')
  if spaces + 1 + redis.call('ZCARD', KEY.mailbox) > ARG.maxMessages then return end
  local run_key = task_key(conversation.run)
  local run = read_fields(run_key, 'state', 'fence', 'fingerprint')
  if run.fingerprint and not run.state then
    withdraw(run_key)
    close_finished_run()
  elseif run.state == 'running' and can_start_again(run_key) then
    redis.call('HSET', run_key, 'stop', 1, 'withdrawing', run.fence)
    redis.call('PUBLISH', ARG.stops, conversation.run)
  end
end

-- If version 1.1 had already assigned this message to a task, move it to the front of the mailbox. Use its position in
-- that task's message list, because RabbitMQ may redeliver the messages in any order.
-- @compat 1.1.0 data
local legacy_rank = ARG.legacy and string.find(redis.call('HGET', KEY.chatTask, 'lines') or '', ARG.legacy, 1, true)
if legacy_rank then ARG.sent, ARG.position = '0', string.format('%016d:%s', legacy_rank, ARG.name) end

close_finished_run()
local known = read_fields(key, 'position', 'id', 'run', 'closed_at', 'sent', 'sender')
local is_after_window = known.closed_at and sent > known.closed_at + ARG.windowMs and not (ARG.id and ARG.id == known.id)
if known.position and not is_after_window and not is_resend(known) then return repeat_message(known) end
local own = read_fields(KEY.ownTask, 'id', 'lines', 'fingerprint')
if ARG.id and own.id == ARG.id and own.fingerprint == ARG.content and not own.lines then return {'task'} end
if not ARG.body then return {'full'} end

update({
  chat = ARG.chat, tenant = ARG.tenant, client = ARG.client, chat_index = KEY.chatIndex, chat_task = KEY.chatTask,
  retention = ARG.retentionMs, dead_retention = ARG.deadRetentionMs,
})
store()
if is_canceled() then
  end_message(ARG.name, 'canceled', ARG.callbacks)
  return {'duplicate', 'canceled'}
end
expect_copy(ARG.name, {}, ARG.copyMs)
start_again()
return {'collected', conversation.run or ''}

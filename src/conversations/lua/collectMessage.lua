-- Adds a message to the mailbox of its conversation, unless it is known or canceled. Safe to repeat.
--
-- KEYS: see shared/conversation; then the index of the message's key, the index of the chat ID, and the task hashes under
--   that key and under the chat ID.
-- ARGV, named: chat, tenant, client; name, id, fingerprint, legacy, sent, position, deadline, body, header_bytes,
--   callbacks (see shared/conversation; no body when Redis has no memory for it); content (the task's fingerprint);
--   is_redelivered; is_key_chat; is_canceled; sent_exactly (ms, if a Cancel of the chat may cover the message); copy_ms (when its copy
--   returns at the latest); the settings window, retention, dead_retention, max_messages and stops (the channel, with Start
--   Again).
-- Reply: a list.
--
-- | reply | meaning |
-- |---|---|
-- | collected run | publish a copy. `run` is the unfinished run of the conversation, or '' |
-- | duplicate state | drop the message |
-- | task | it began as a task of its own, and stays one |
-- | full | nothing was stored |
-- include conversations/conversation
-- include conversations/addCallbacks
-- include conversations/withdraw
local given = named_arguments()
local name, key, window = given.name, message_key(given.name), tonumber(given.window)
-- The clock of a sender may be fast.
local sent = math.min(tonumber(given.sent), now_ms)

local function repeat_message(known)
  local run = known.run and read_fields(task_key(known.run), 'state') or {}
  -- The sender of a duplicate is called back, too.
  if given.callbacks then add_callbacks(name, known, given.callbacks) end
  -- The process that collected it may have crashed before it published the copy.
  if needs_copy(known) and (given.is_redelivered or given.position == known.position) then
    expect_copy(name, known, tonumber(given.copy_ms))
    return {'collected', conversation.run or ''}
  end
  return {'duplicate', run.state or (known.closed_at and 'done' or 'waiting')}
end

-- A Cancel that found nothing has left a task hash without a fence. The first message or conversation claims it.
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
  -- The message is known only from the last command on: while a Cluster moves the slot, a script may fail midway.
  redis.call('DEL', key)
  redis.call('SET', KEYS[3], name, 'PX', int(unfinished_ttl()))
  redis.call('ZADD', mailbox, given.sent, given.position)
  keep_conversation(unfinished_ttl())
  schedule(now_ms)
  redis.call('HSET', key, unpack(fields))
end

-- Start Again: a run that has not begun is withdrawn at once. A running one is stopped, and withdrawn if it then fails.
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

-- RabbitMQ may redeliver the messages of a task of version 1.1 in any order. They go first, as that task lists them.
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

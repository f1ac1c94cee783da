-- Advances a conversation. Its messages are processed in batches, and the task for one batch is called a run.
-- The script closes the current run if it has finished, and creates the next run if one is due. It then schedules the
-- next check of the conversation. Any process may call it at any time.
--
-- ARG.random: 64 hex digits, for the key and fingerprint of a new run
-- ARG.published: the key of a run that RabbitMQ has just confirmed
-- ARG.publishMs: how long the caller has to publish a run
-- ARG.channel: the pub/sub channel on which the end of a run is announced
-- The other arguments are the trigger's settings.
-- Reply: one of these lists.
--
-- | reply | meaning |
-- |---|---|
-- | publish run fingerprint chat client is_expired callbacks body... | publish this run, then call again with `ARG.published` |
-- | wait ms | call again after this time |
-- | idle | the conversation has no messages |
-- include engine/conversations/conversation
-- include engine/conversations/legacyRun
-- include base/redis/usage
local HOUR_MS = 3600000
local MAX_RUN_BYTES = 1024 * 1024
-- Stop collecting chat messages 1 s before any of them reaches its deadline, so that their task starts in time.
local BEFORE_DEADLINE_MS = 1000

local function wait_until(at)
  schedule(at)
  return {'wait', int(math.max(0, at - now_ms))}
end

-- Returns when to poll next, in case a notification is lost. Polling backs off, as thousands of tasks may wait for
-- days.
local function next_poll(since) return now_ms + math.min(math.max((now_ms - since) / 10, 2000), 60000) end

local function publish()
  local callbacks = redis.call('HGET', task_key(conversation.run), 'callbacks') or '{}'
  local reply = {'publish', conversation.run, conversation.fingerprint, conversation.chat, conversation.client, conversation.expired or '', callbacks}
  for name in run_messages() do reply[#reply + 1] = redis.call('HGET', message_key(name), 'body') or nil end
  update({publish_at = int(now_ms + ARG.publishMs)})
  schedule(now_ms + ARG.publishMs)
  return reply
end

local function renew_run()
  extend_ttl(task_key(conversation.run), conversation.retention + DAY_MS)
  for name in run_messages() do keep_message(name, unfinished_ttl()) end
  keep_conversation(unfinished_ttl())
  update({renewed_at = int(now_ms)})
end

-- Checks on the conversation's unfinished task, and republishes the task if its RabbitMQ message is overdue. A message
-- that was lost to a queue purge or a restore from backup would otherwise block the conversation.
local function follow_run()
  if now_ms >= conversation.renewed_at + HOUR_MS then renew_run() end
  local run = read_fields(task_key(conversation.run), 'state', 'lease_until', 'retry_at')
  local expected = tonumber(run.state == 'running' and run.lease_until or run.retry_at)
  local overdue_at = math.max(conversation.publish_at, expected and expected + GRACE_MS or 0)
  if now_ms >= overdue_at then return publish() end
  local is_awaited = redis.call('EXISTS', KEY.mailbox) == 1 or conversation.restart_until
  return wait_until(math.min(overdue_at, is_awaited and next_poll(conversation.sealed_at) or now_ms + HOUR_MS))
end

local function oldest_messages()
  local messages = {}
  for _, position in ipairs(redis.call('ZRANGE', KEY.mailbox, 0, ARG.maxMessages - 1)) do
    local name = string.match(position, '%x+$')
    local message = read_fields(message_key(name), 'position', 'run', 'collected_at', 'deadline', 'header_bytes', 'callbacks', 'legacy')
    message.name = name
    if message.position == position and not message.run then messages[#messages + 1] = message
    else redis.call('ZREM', KEY.mailbox, position) end
  end
  return messages
end

-- Returns the leading messages that fit within one task's size limits, and always at least one message.
local function fitting(messages)
  local taken, bytes, header_bytes = {}, 0, 0
  for at, message in ipairs(messages) do
    bytes = bytes + #redis.call('HGET', message_key(message.name), 'body')
    header_bytes = header_bytes + message.header_bytes
    if at > 1 and (bytes > MAX_RUN_BYTES or header_bytes > MAX_HEADER_BYTES) then break end
    taken[at] = message
  end
  return taken
end

local function first_collected(messages)
  local first = now_ms
  for _, message in ipairs(messages) do first = math.min(first, message.collected_at) end
  return first
end

local function due_time(messages)
  if #messages >= ARG.maxMessages then return now_ms end
  local last, deadline = 0, math.huge
  for _, message in ipairs(messages) do
    last, deadline = math.max(last, message.collected_at), math.min(deadline, message.deadline or math.huge)
  end
  return math.min(last + ARG.debounceMs, first_collected(messages) + ARG.maxWaitMs, deadline - BEFORE_DEADLINE_MS)
end

local function seal(messages, is_expired)
  local run = run_named(string.sub(ARG.random, 1, 16))
  local key, names, recipients = task_key(run), {}, {}
  for at, message in ipairs(messages) do
    names[at] = message.name
    for recipient in pairs(cjson.decode(message.callbacks or '{}')) do recipients[recipient] = '' end
  end
  redis.call('HSET', key, 'conversation', conversation_id, 'fingerprint', ARG.random, 'call', ARG.channel)
  if next(recipients) then redis.call('HSET', key, 'callbacks', cjson.encode(recipients)) end
  -- If a new message made the previous task restart (restart mode), this task replaces it and inherits its LLM
  -- usage and cost.
  if not is_expired and conversation.previous_run and redis.call('HGET', task_key(conversation.previous_run), 'withdrawn') then
    for field, value in pairs(read_fields(task_key(conversation.previous_run), 'assumed_cost', unpack(USAGE_FIELDS))) do redis.call('HSET', key, field, value) end
  end
  update({
    run = run, fingerprint = ARG.random, messages = table.concat(names, ' '), sealed_at = int(now_ms), publish_at = 0, renewed_at = 0,
    expired = is_expired and '1' or nil,
    restart_until = ARG.restarts and not is_expired and int(first_collected(messages) + ARG.maxWaitMs) or nil,
  })
  for _, message in ipairs(messages) do
    redis.call('HSET', message_key(message.name), 'run', run)
    leave_mailbox(message.name, message.position)
  end
  renew_run()
  return publish()
end

-- Returns the earliest start of the conversation's next task as Unix time in ms, or 0 if there is no need to wait.
--
-- An n8n execution can still send a chat reply after its task has ended. The next task therefore waits for the previous
-- execution to finish. It waits at most one lease period, because that execution may have crashed.
local function occupied_until()
  local run = conversation.previous_run and read_fields(task_key(conversation.previous_run), 'occupied', 'ended') or {}
  return run.occupied and run.ended and run.ended + ARG.leaseMs or 0
end

local function become_idle()
  redis.call('ZREM', KEY.dueSet, conversation_id)
  local last_end = redis.call('HGET', KEY.conversation, 'last_end')
  if conversation.chat then
    keep_conversation(math.max(conversation.retention, last_end and redis.call('PTTL', task_key(last_end)) or 0))
  end
  return {'idle'}
end

if ARG.published and ARG.published == conversation.run then
  -- Back off exponentially before republishing, because the task may simply be waiting in a long queue.
  local count = tonumber(conversation.published) or 0
  update({published = count + 1, publish_at = int(now_ms + math.min(GRACE_MS * 4 ^ count, DAY_MS))})
end
close_finished_run()
if conversation.run then return follow_run() end
if not conversation.chat or redis.call('EXISTS', KEY.mailbox) == 0 then return become_idle() end

local messages = oldest_messages()
local is_legacy_unfinished, legacy_end_of = legacy_run(GRACE_MS)
if is_legacy_unfinished then return wait_until(next_poll(first_collected(messages))) end
local has_changed = #messages == 0
for _, message in ipairs(messages) do
  local state = legacy_end_of(message.legacy)
  if state then end_message(message.name, state) end
  has_changed = has_changed or state
end
if has_changed then return wait_until(now_ms) end

for _, message in ipairs(messages) do
  if message.deadline and tonumber(message.deadline) <= now_ms then return seal({message}, true) end
end
local due_at = math.max(due_time(messages), math.min(occupied_until(), now_ms + 2000))
if due_at > now_ms then return wait_until(due_at) end
return seal(fitting(messages), false)

-- Helpers shared by the conversation scripts. A "run" is the task that processes a batch of a conversation's messages.
-- `mailbox.ts` describes the states, and `redis/keys.ts` the keys.
--
-- The script must declare `CONVERSATION_KEYS`. The keys of messages and runs are derived from `KEY.conversation`,
-- within the same hash tag. The conversation's hash has these fields:
--
-- | field | meaning |
-- |---|---|
-- | chat, tenant, client | identify the conversation |
-- | chat_index | the Redis key of the index that lists the conversations with this chat ID |
-- | chat_task | the Redis key under which earlier releases store this chat's task |
-- | retention | how long a message is remembered after its run has ended (ms) |
-- | dead_retention | replaces `retention` if the run was dead-lettered |
-- | run, fingerprint, messages, sealed_at | the unfinished run: key, fingerprint, space-separated message names, creation time |
-- | published, publish_at | how many times the run was published, and when it may be published again |
-- | restart_until | a new message restarts the run until this time (only with Restart With All Messages) |
-- | expired | set if the run consists of one message whose deadline has passed |
-- | renewed_at | when the run's TTLs were last extended |
-- | previous_run | the last run that was closed, whose execution may still be running |
-- | last_end | the task that ended last: a run, or the record of a cancelled message |
-- | canceled_at | when the chat was last cancelled |
--
-- A message's hash has these fields:
--
-- | field | meaning |
-- |---|---|
-- | conversation, index | its conversation's ID, and the index entry for its idempotency key |
-- | id, fingerprint | its message ID, and its content hash if it is deduplicated by key |
-- | sent, position | its score and member in the mailbox (a sorted set) |
-- | collected_at, deadline | when it was stored, and its deadline |
-- | body, header_bytes | its content, and how much it adds to its run's headers |
-- | callbacks | its callback recipients, in the same format as in a task |
-- | sender | see `HEADER.sender` |
-- | legacy | its name in version 1.1 |
-- | has_copy | set while a backup copy is in RabbitMQ |
-- | run | the run that it was assigned to |
-- | closed_at, forget_at | when it was finished, and when its record may expire |
-- | canceled | set if it was cancelled while waiting |
-- include base/redis/endTask
local base, conversation_id = string.match(KEY.conversation, '^(.*}):conversation:(%x+)$')
local DAY_MS = 86400000
-- Base TTL of unfinished conversations and messages; the retention period is added to it. Running triggers renew the
-- TTL.
local UNFINISHED_MS = 10 * DAY_MS
-- Limit on the header bytes that a conversation's messages contribute to their task. The headers must fit in an AMQP
-- frame, with room left for a dead letter's failure details.
local MAX_HEADER_BYTES = 12 * 1024
local RUN_FIELDS = {'run', 'fingerprint', 'messages', 'sealed_at', 'published', 'publish_at', 'restart_until', 'expired', 'renewed_at'}
local conversation = read_fields(KEY.conversation, 'chat', 'tenant', 'client', 'chat_index', 'chat_task', 'retention', 'dead_retention',
  'previous_run', 'canceled_at', unpack(RUN_FIELDS))

local function message_key(name) return base .. ':message:' .. name end
local function task_key(run) return base .. ':task:' .. run end
local function run_named(suffix) return 'conversation-' .. conversation_id .. '-' .. suffix end
local function has_ended(task) return task.state == 'done' or task.state == 'canceled' or task.state == 'dead_lettered' end
local function run_messages() return string.gmatch(conversation.messages or '', '%x+') end
local function unfinished_ttl() return UNFINISHED_MS + conversation.retention end

local function update(fields)
  for name, value in pairs(fields) do
    conversation[name] = value
    redis.call('HSET', KEY.conversation, name, value)
  end
end

-- Schedules the conversation's next check for `at` (Unix time in ms).
local function schedule(at)
  redis.call('ZADD', KEY.dueSet, int(at), conversation_id)
  extend_ttl(KEY.dueSet, unfinished_ttl())
end

-- Sets the conversation's TTL, and updates its entry in the chat ID index, a sorted set scored by expiry time.
local function keep_conversation(ms)
  redis.call('PEXPIRE', KEY.conversation, int(ms))
  redis.call('PEXPIRE', KEY.mailbox, int(ms))
  local index = conversation.chat_index
  redis.call('ZADD', index, int(now_ms + ms), cjson.encode({conversation_id, conversation.tenant, conversation.client}))
  redis.call('ZREMRANGEBYSCORE', index, '-inf', int(now_ms))
  redis.call('PEXPIRE', index, int(redis.call('ZRANGE', index, -1, -1, 'WITHSCORES')[2] - now_ms))
end

local function keep_message(name, ms)
  local index = redis.call('HGET', message_key(name), 'index')
  ms = int(math.max(1, ms))
  redis.call('PEXPIRE', message_key(name), ms)
  if index and redis.call('GET', index) == name then redis.call('PEXPIRE', index, ms) end
end

local function leave_mailbox(name, position)
  redis.call('ZREM', KEY.mailbox, position)
  redis.call('ZREM', KEY.heldBack, name)
end

-- Marks a message as finished, and keeps its record for `retention` ms to detect duplicates.
--
-- The record is kept longer if RabbitMQ still holds a backup copy of the message. That copy can arrive very late if the
-- trigger is down. Without the record, it would be mistaken for a new message.
local function close_message(name, retention)
  local key = message_key(name)
  if redis.call('EXISTS', key) == 0 then return end
  redis.call('HSET', key, 'closed_at', int(now_ms), 'forget_at', int(now_ms + retention))
  redis.call('HDEL', key, 'body', 'callbacks')
  keep_message(name, redis.call('HGET', key, 'has_copy') and UNFINISHED_MS + retention or retention)
end

-- Ends a waiting message without running it. A task record is created just to hold its final state and callbacks.
local function end_message(name, state, callbacks)
  local run, retention = run_named(name), tonumber(conversation.retention)
  local key = task_key(run)
  redis.call('DEL', key)
  redis.call('HSET', key, 'conversation', conversation_id, 'fingerprint', name)
  if callbacks then redis.call('HSET', key, 'callbacks', callbacks) end
  end_task(key, state, {ttl = retention})
  redis.call('HSET', message_key(name), 'run', run)
  leave_mailbox(name, redis.call('HGET', message_key(name), 'position'))
  close_message(name, retention)
  update({last_end = run})
end

local function return_to_mailbox(name)
  local message = read_fields(message_key(name), 'sent', 'position')
  if not message.position then return end
  redis.call('ZADD', KEY.mailbox, message.sent, message.position)
  redis.call('HDEL', message_key(name), 'run')
end

-- Closes the conversation's current task if it has ended. Every conversation script calls this first, because the
-- notification that the task ended may have been lost.
local function close_finished_run()
  if not conversation.run then return end
  local run = read_fields(task_key(conversation.run), 'state', 'fingerprint', 'withdrawn')
  -- A conversation normally waits until its current task has ended. Once the task has been published, the conversation
  -- also stops waiting if:
  -- - Redis has lost the task's record (the task itself is safe, because RabbitMQ still has its message), or
  -- - the task has missed its deadline, and so will be dead-lettered without running.
  local is_handed_over = conversation.published and (not run.fingerprint or conversation.expired)
  if not has_ended(run) and not is_handed_over then return end
  local is_dead = run.state == 'dead_lettered' or conversation.expired
  local retention = math.max(conversation.retention, is_dead and conversation.dead_retention or 0, redis.call('PTTL', task_key(conversation.run)))
  for name in run_messages() do
    if run.withdrawn then return_to_mailbox(name) else close_message(name, retention) end
  end
  if not run.withdrawn then update({last_end = conversation.run}) end
  if not conversation.expired then update({previous_run = conversation.run}) end
  redis.call('HDEL', KEY.conversation, unpack(RUN_FIELDS))
  for _, name in ipairs(RUN_FIELDS) do conversation[name] = nil end
  keep_conversation(unfinished_ttl())
  schedule(now_ms)
end

-- Whether a chat message still needs its backup copy in RabbitMQ, which protects against data loss in Redis. The copy
-- is normally needed until the message's task is published. With Restart With All Messages it is needed until the task
-- ends, because a new message can discard the task unprocessed.
--
-- `message` must have `run` and `closed_at` loaded.
local function needs_copy(message)
  if message.closed_at then return false end
  return not message.run or message.run ~= conversation.run or not conversation.published or conversation.restart_until ~= nil
end

-- Records that a message's backup copy will return from the delay queues within `ms`. Until then, a message that is
-- still in the mailbox is included in the queue's count of waiting tasks.
local function expect_copy(name, message, ms)
  redis.call('HSET', message_key(name), 'has_copy', 1)
  keep_message(name, unfinished_ttl())
  keep_conversation(unfinished_ttl())
  if message.run then return end
  redis.call('ZADD', KEY.heldBack, int(now_ms + ms), name)
  extend_ttl(KEY.heldBack, ms + DAY_MS)
end

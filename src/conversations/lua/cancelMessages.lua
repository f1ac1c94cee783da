-- Cancels one waiting message, or all that a chat has sent so far. The caller cancels the run that this returns.
--
-- KEYS: see shared/conversation. ARGV: name of the message, '' for the whole chat.
-- Reply: how many waiting messages were canceled; the run that has the other messages or ended last ('' for none).
-- include conversations/conversation
local name = ARGV[1]
close_finished_run()

local function cancel(waiting)
  local message = read_fields(message_key(waiting), 'position', 'run', 'callbacks')
  if not message.position or message.run or not conversation.chat then return 0 end
  redis.call('HSET', message_key(waiting), 'canceled', 1)
  end_message(waiting, 'canceled', message.callbacks)
  schedule(now_ms)
  return 1
end

local count, run = 0, nil
if name ~= '' then
  count = cancel(name)
  run = count == 0 and redis.call('HGET', message_key(name), 'run')
else
  for _, position in ipairs(redis.call('ZRANGE', mailbox, 0, -1)) do count = count + cancel(string.match(position, '%x+$')) end
  run = conversation.run or count == 0 and redis.call('HGET', conversation_key, 'last_end')
  -- For messages that are still in the queue.
  update({canceled_at = int(now_ms)})
  extend_ttl(conversation_key, DAY_MS)
end
if run and run == conversation.run and conversation.restart_until then
  -- If the run were withdrawn before the caller cancels it, its messages would be answered after all.
  update({restart_until = 0})
  redis.call('HDEL', task_key(run), 'withdrawing')
end
return {count, run or ''}

-- Cancels one chat message, or all messages sent to a conversation so far. Messages that are still waiting are
-- cancelled here. For messages already assigned to a task, the script returns that task for the caller to cancel.
--
-- ARG.name: the message's name; nil for the whole conversation
-- Reply: the number of waiting messages cancelled, then a task key ('' for none):
--   - for one message: the task that the message was assigned to
--   - for a conversation: its unfinished task, or its last ended task if there was nothing to cancel
-- include engine/conversations/conversation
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
if ARG.name then
  count = cancel(ARG.name)
  run = count == 0 and redis.call('HGET', message_key(ARG.name), 'run')
else
  for _, position in ipairs(redis.call('ZRANGE', KEY.mailbox, 0, -1)) do count = count + cancel(string.match(position, '%x+$')) end
  run = conversation.run or count == 0 and redis.call('HGET', KEY.conversation, 'last_end')
  -- Record the time, so that earlier messages that are still in RabbitMQ are cancelled when they arrive.
  update({canceled_at = int(now_ms)})
  extend_ttl(KEY.conversation, DAY_MS)
end
if run and run == conversation.run and conversation.restart_until then
  -- The caller is about to cancel this task, so stop new messages from restarting it. A restart would move the
  -- cancelled messages to a new task, and they would be processed after all.
  update({restart_until = 0})
  redis.call('HDEL', task_key(run), 'withdrawing')
end
return {count, run or ''}

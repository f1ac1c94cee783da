-- Decides what to do with a message's backup copy when it returns from the delay queues. Idempotent.
--
-- ARG.name: the message's name
-- ARG.copyMs: the maximum time until the next copy returns
-- ARG.callbacks: the copy's callback recipients, in the format of a task's `callbacks` field
-- Reply:
--   - keep: publish the next copy
--   - drop: the copy is not needed any more
--   - canceled: drop the copy; the message was cancelled while it was waiting
--   - unknown: Redis has lost the message
-- include engine/conversations/conversation
-- include engine/conversations/addCallbacks
close_finished_run()
local message = read_fields(message_key(ARG.name), 'position', 'sent', 'run', 'closed_at', 'forget_at', 'canceled', 'has_copy')
if not message.position then return 'unknown' end
-- Redis may have evicted the conversation's hash and left this unfinished message orphaned. Delete the message's
-- record, so that the caller stores it again from the backup copy.
if not message.closed_at and (not conversation.chat or message.run and message.run ~= conversation.run) then
  redis.call('DEL', message_key(ARG.name))
  return 'unknown'
end
-- Add the backup copy's callback recipients to the stored message. They can be missing if Redis lost the message and
-- then stored a duplicate from another sender.
if ARG.callbacks then add_callbacks(ARG.name, message, ARG.callbacks) end
if needs_copy(message) then
  if not message.run then redis.call('ZADD', KEY.mailbox, message.sent, message.position) end
  -- Make the conversation's next check due immediately, because its due time may be based on outdated trigger settings.
  schedule(now_ms)
  expect_copy(ARG.name, message, ARG.copyMs)
  return 'keep'
end
redis.call('HDEL', message_key(ARG.name), 'has_copy')
-- The caller is about to ack the backup copy. If that ack is lost, RabbitMQ redelivers the copy, so keep the message's
-- record long enough to recognise it.
if message.closed_at then keep_message(ARG.name, math.max(message.forget_at - now_ms, ARG.copyMs)) end
return message.canceled and message.has_copy and 'canceled' or 'drop'

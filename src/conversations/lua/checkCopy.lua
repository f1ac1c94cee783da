-- Decides what becomes of the copy of a message that has returned from the delay queues. Safe to repeat.
--
-- KEYS: see shared/conversation. ARGV: name of the message; when its next copy returns at the latest (ms); the copy's
--   callbacks, as in a task ('' for none).
-- Reply: keep (publish the next copy) | drop | canceled (drop it; the message was canceled while it waited) | unknown
--   (Redis has lost the message).
-- include conversations/conversation
-- include conversations/addCallbacks
local name = ARGV[1]
close_finished_run()
local message = read_fields(message_key(name), 'position', 'sent', 'run', 'closed_at', 'forget_at', 'canceled', 'has_copy')
if not message.position then return 'unknown' end
-- Redis may have evicted single keys.
if not message.closed_at and (not conversation.chat or message.run and message.run ~= conversation.run) then
  redis.call('DEL', message_key(name))
  return 'unknown'
end
-- After Redis has lost the message, a duplicate of another sender may have taken its place.
if ARGV[3] ~= '' then add_callbacks(name, message, ARGV[3]) end
if needs_copy(message) then
  if not message.run then redis.call('ZADD', mailbox, message.sent, message.position) end
  -- The settings of the trigger may have changed since the conversation was scheduled.
  schedule(now_ms)
  expect_copy(name, message, tonumber(ARGV[2]))
  return 'keep'
end
redis.call('HDEL', message_key(name), 'has_copy')
-- The ack of this copy may be lost.
if message.closed_at then keep_message(name, math.max(message.forget_at - now_ms, tonumber(ARGV[2]))) end
return message.canceled and message.has_copy and 'canceled' or 'drop'

-- `add_callbacks(name, message, added)` adds callback recipients to a stored chat message and to the task that
-- processes the message. If that task has already ended, the callbacks are scheduled at once. The `message` table must
-- include the fields `run` and `closed_at`. Idempotent.
-- include engine/conversations/conversation
local function merge_callbacks(hash, added)
  local stored = redis.call('HGET', hash, 'callbacks') or '{}'
  local recipients = cjson.decode(stored)
  for recipient in pairs(cjson.decode(added)) do recipients[recipient] = recipients[recipient] or '' end
  local merged = cjson.encode(recipients)
  if #merged > MAX_HEADER_BYTES then return stored, 0 end
  redis.call('HSET', hash, 'callbacks', merged)
  return merged, #merged - #stored
end

local function add_callbacks(name, message, added)
  if not message.closed_at then
    local _, growth = merge_callbacks(message_key(name), added)
    redis.call('HINCRBY', message_key(name), 'header_bytes', growth)
  end
  local run = message.run and read_fields(task_key(message.run), 'state', 'fingerprint') or {}
  if not run.fingerprint then return end
  local callbacks = merge_callbacks(task_key(message.run), added)
  if has_ended(run) then schedule_callbacks(task_key(message.run), callbacks) end
end

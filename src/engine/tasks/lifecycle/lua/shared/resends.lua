-- Compares the send time of a delivery with the task that has its key. `delivery.cancel` is its `CancelVerdict`, if any.
-- Only `duplicates.lua` includes this file.

-- Returns one of the descriptive fields that a delivery would give its task's record.
local function field_of(delivery, name)
  for at = delivery.first_field, delivery.last_field, 2 do
    if ARGV[at] == name then return ARGV[at + 1] end
  end
  return nil
end

local function send_time_of(task) return tonumber(task.dated or task.sent or task.first_seen) or 0 end

local function latest_send_time_of(delivery)
  local sent = tonumber(delivery.sent) or math.huge
  return tonumber(field_of(delivery, 'dated')) or sent + (sent % 1000 == 0 and 999 or 0)
end

-- Returns whether the key has passed to a task that was sent after the Cancel that covers the delivery. Delays and
-- priorities let such a task overtake the canceled one.
local function is_after_cancel(task, delivery)
  local is_own = delivery.id == task.retry_id or delivery.id == task.id and (task.sent or delivery.sent) == delivery.sent
  return delivery.is_canceled and send_time_of(task) > delivery.cancel.at and not is_own
end

-- Returns from when a message with the task's content is new work, if ever, and who canceled the task.
local function resend_start(task, cancel)
  if task.state == 'done' then return nil end
  if task.state == 'canceled' then return (ARG.runsResends or task.resendable) and (task.canceled_at or task.ended), task.canceled_by end
  -- A task that a Cancel found unfinished gets no further attempt, so it cannot stand in for a later message.
  local is_covered = cancel and send_time_of(task) <= cancel.at and cancel.at <= (tonumber(task.ended) or math.huge)
  if is_covered and (cancel.allowsResend or ARG.runsResends) then return cancel.at, cancel.by end
  return task.state == 'dead_lettered' and ARG.runsResends and task.ended
end

-- Returns whether a message with the task's content was sent again after the task was dead-lettered or canceled.
--
-- `is_known` says that the task has a message with this ID. Some senders use an entity's ID for each message about it,
-- so a later timestamp still makes it a new send.
local function is_resend(task, delivery, is_known)
  if not delivery.may_be_resent or delivery.is_delayed or delivery.is_canceled then return false end
  if is_known and (tonumber(delivery.sent) or 0) <= (tonumber(task.sent) or math.huge) then return false end
  local since, canceled_by = resend_start(task, delivery.cancel)
  if not since or latest_send_time_of(delivery) <= tonumber(since) then return false end
  if delivery.replays ~= '' then return delivery.replays ~= task.dead_id end
  -- A retry of the sender only repeats its message, unless the sender has canceled that message itself.
  local sender = field_of(delivery, 'sender')
  return not sender or sender ~= task.sender or string.match(sender, '^[^:]*') == canceled_by
end

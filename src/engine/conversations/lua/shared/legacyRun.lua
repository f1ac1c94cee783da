-- Compatibility with version 1.1, which ran a conversation as one task keyed by the chat ID. That task lists its
-- messages in the `lines` and `past_lines` fields. Requires shared/conversation.
-- @compat 1.1.0 data
--
-- `legacy_run(grace)` returns two values:
--   1. whether the conversation has an unfinished task from version 1.1
--   2. a function that returns a message's final state in that task, or nil if the task has not finished the message
local function legacy_run(grace)
  local PUBLISH_GRACE_MS = 10000
  local key = conversation.chat_task
  local task = read_fields(key, 'state', 'lines', 'past_lines', 'conversation', 'outcome', 'outcome_data', 'published', 'lease_until',
    'retry_at')
  if not task.lines or task.conversation then return false, function() end end
  local is_leased = task.state == 'running' and now_ms < (tonumber(task.lease_until) or 0)
  local has_succeeded = task.outcome == 'complete'
    or task.outcome == 'ended' and string.find(task.outcome_data or '', '"kind":"succeeded"', 1, true)
  if task.state == 'running' and has_succeeded and not is_leased then
    -- The task succeeded, but its trigger stopped before marking it as done. Mark it here, because a redelivered
    -- message will not update this record.
    task.state = 'done'
    redis.call('HDEL', key, 'owner', 'lease_until', 'outcome', 'outcome_data')
    end_task(key, 'done', {keeps_responses = true, wakes_later = true})
  end
  local returns = (task.state == 'retrying' or task.state == 'waiting') and task.published == '1' and now_ms < task.retry_at + grace
  -- If a retry is recorded in Redis but not yet published to RabbitMQ, wait for it only briefly. The trigger may have
  -- crashed between the two steps, and the retry would then never arrive.
  returns = returns or task.state == 'retrying' and now_ms < task.retry_at + PUBLISH_GRACE_MS
  local has_ended_messages = has_ended(task) and (task.state ~= 'dead_lettered' or task.published == '1')
  return is_leased or returns, function(name)
    -- Never match a message without an ID (its name starts with '-'): it may be a new message with the same text.
    if not name or string.sub(name, 1, 1) == '-' then return nil end
    if string.find(task.past_lines or '', name, 1, true) then return 'done' end
    return has_ended_messages and string.find(task.lines, name, 1, true) and task.state or nil
  end
end

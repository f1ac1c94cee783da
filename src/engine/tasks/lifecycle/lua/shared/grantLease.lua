-- The ways to give a task's lease to a delivery. `acquireLease.lua` decides which applies. It includes this file after
-- `duplicates.lua`, describes the replies, and defines `ARG` and the variables `now`, `lease_until`, `first_fence` and
-- `ttl`.
--
-- | function | the task |
-- |---|---|
-- | begin | has no record |
-- | run_again | is due for its next attempt |
-- | take_over | has lost its lease holder, or has timed out at a Wait node |
-- include engine/conversations/occupancy
-- include engine/tasks/lifecycle/attemptInfo

local function description_of(delivery) return unpack(ARGV, delivery.first_field, delivery.last_field) end

local function message_names_of(task) return task.ids or name_of(task.id or '', task.fingerprint or '') end

local function acquired(task, fence, crashes)
  local attempt, snoozes, age, snoozing = attempt_info(task)
  return {'acquired', fence, crashes, attempt, snoozes, age, snoozing, task.first_seen or now, task.waited or task.steps and '1' or ''}
end

local function outcome_pending(task, fence)
  return {'outcome_pending', fence, task.outcome, task.outcome_data or '', attempt_info(task)}
end

-- Gives a replayed task the journal and the cached responses of its dead letter, which can outlast the task's record.
-- Returns whether there is such a journal.
local function inherit_journal(key, dead_id)
  local queue, name = string.match(key, '^(.-}):task:(.*)$')
  local steps, answers = queue .. ':steps:' .. name, queue .. ':answers:' .. name
  redis.call('HSET', key, 'is_replay', 1)
  -- During a Cluster slot migration these keys may be on another node.
  if redis.pcall('HGET', steps, 'dead_id') ~= dead_id then return false end
  redis.call('HSET', key, 'steps', steps)
  if redis.pcall('EXISTS', answers) == 1 then redis.call('HSET', key, 'answers', answers) end
  return true
end

-- Fast path that creates the record of a new task. Most tasks are new, and this takes half the time of the general path
-- (measured).
local function begin(key, delivery, fence, longer_ttl)
  redis.call('HSET', key, 'state', 'running', 'fence', fence, 'owner', delivery.owner, 'lease_until', lease_until,
    'id', delivery.id, 'fingerprint', delivery.fingerprint, 'attempts', '0', 'snoozes', '0', 'crashes', '0',
    'first_seen', now, description_of(delivery))
  if delivery.sent ~= '' then redis.call('HSET', key, 'sent', delivery.sent) end
  if delivery.group ~= '' then redis.call('HSET', key, 'group', delivery.group) end
  if ARG.isQueued then redis.call('HSET', key, 'idle', '1') end
  if delivery.lines ~= '' then redis.call('HSET', key, 'lines', delivery.lines) end
  local has_journal = delivery.replays ~= '' and inherit_journal(key, delivery.replays)
  redis.call('PEXPIRE', key, longer_ttl or ttl)
  if delivery.is_wait_limit then
    -- Redis lost the task while it was at a Wait node. The execution may have succeeded, so dead-letter the task and
    -- let an operator decide whether to run it again.
    redis.call('HSET', key, 'timed_out', 1)
    return {'wait_timed_out', fence, '1', '0', '0', '0'}
  end
  if delivery.lines ~= '' then redis.call('HSET', key, 'occupied', fence) end
  if has_journal then return {'acquired', fence, '0', '1', '0', '0', '0', now, '1'} end
  return fence == first_fence and fence or {'acquired', fence, '0', '1', '0', '0', '0', now}
end

-- Makes the delivery the lease holder of an existing record, and returns the new fencing token.
local function take(key, delivery, task, keeps_outcome)
  local id, state = delivery.id, task.state
  -- Store the ID of the task's previous message (the former lease holder, or a scheduled retry or timeout), so that it
  -- is recognised if it arrives after this delivery.
  local previous_id = state == 'running' and task.id or (state == 'retrying' or state == 'waiting') and task.retry_id
  if previous_id == id then previous_id = task.previous_id end
  local fence = next_fence(task.fence)
  redis.call('HSET', key, 'state', 'running', 'fence', fence, 'owner', delivery.owner, 'lease_until', lease_until,
    'id', id, 'fingerprint', delivery.fingerprint, 'attempts', tonumber(task.attempts) or 0,
    'snoozes', tonumber(task.snoozes) or 0, 'crashes', task.crashes, 'first_seen', task.first_seen or now,
    description_of(delivery))
  if delivery.sent ~= '' then redis.call('HSETNX', key, 'sent', delivery.sent) end
  redis.call('HDEL', key, 'released', 'dead_id', 'from', 'reason', 'failure', 'published', 'retry_id', 'retry_at',
    'envelope', 'ended', 'previous_id', 'heard_until', 'stop')
  if not keeps_outcome then redis.call('HDEL', key, 'outcome', 'outcome_data') end
  if ARG.isQueued then redis.call('HSET', key, 'idle', '1') else redis.call('HDEL', key, 'idle') end
  -- Add this message to the task's message IDs, so that its redelivery is recognised.
  local name, names = name_of(id, delivery.fingerprint), message_names_of(task)
  if id ~= '' and not has(names, name) and #names < MAX_PAST then
    redis.call('HSET', key, 'ids', names .. '\n' .. name)
  end
  if previous_id then redis.call('HSET', key, 'previous_id', previous_id) end
  if delivery.group ~= '' then redis.call('HSET', key, 'group', delivery.group) end
  extend_ttl(key, ttl)
  return fence
end

-- `crashes` is the count for the reply, which is '0' unless the previous lease has just expired.
local function run_again(key, delivery, task, crashes)
  redis.call('HSET', key, 'last_started', now)
  redis.call('HDEL', key, 'execution', 'start', 'failed_steps')
  local fence = take(key, delivery, task)
  if delivery.lines ~= '' then
    -- A running attempt blocks its conversation's next task. Release the previous attempt's block here, because its
    -- process may have died without doing so.
    if task.state == 'running' then vacate(key, task.fence) end
    occupy(key, fence)
  end
  return acquired(task, fence, crashes)
end

local function take_over(key, delivery, task, is_crash)
  -- The workflow may already have reported an outcome. Keep it in the task record, in case the consumer that is taking
  -- over crashes before applying it.
  if task.outcome then return outcome_pending(task, take(key, delivery, task, true)) end
  -- A timeout message proves that the task reached a Wait node. If the task record does not list the message, Redis has
  -- lost that update. Treat the wait as timed out.
  if delivery.is_wait_limit and not delivery.is_own then task.timed_out = redis.call('HSET', key, 'timed_out', 1) end
  if task.timed_out then return {'wait_timed_out', take(key, delivery, task), attempt_info(task)} end
  if is_crash then
    task.crashes = task.crashes + 1
    add_note(key, 'its process vanished', false)
  end
  if task.crashes >= ARG.maxCrashes then
    return {'crash_loop', take(key, delivery, task), int(task.crashes), attempt_info(task)}
  end
  return run_again(key, delivery, task, is_crash and int(task.crashes) or '0')
end

-- The hash `Keys.deadMarks` outlasts a task's record, and says what has become of its dead letters:
--
-- | field | value |
-- |---|---|
-- | <dead letter ID> | the task's fingerprint and tenant, or `resolved` once a task with the same ones has succeeded |
-- | handled:<dead letter ID> | 1, if a connected Failed output has received the task |
--
-- Each mark increments the queue's counter `repairs`, which tells the dashboard to look again. The functions take the
-- key of the task's record. During a Cluster slot migration the derived keys may be on another node, hence `pcall`.
local DEAD_MARKS_MS = 30 * 86400000

local function dead_marks_of(key)
  local queue, name = string.match(key, '^(.-}):task:(.*)$')
  return queue .. ':dead-marks:' .. name, queue .. ':counts'
end

local function identity_of(key)
  local task = redis.call('HMGET', key, 'fingerprint', 'tenant')
  return string.sub(task[1] or '', 1, 16) .. ' ' .. (task[2] or '')
end

local function note_dead_letter(key, dead_id)
  local marks = dead_marks_of(key)
  redis.pcall('HSET', marks, dead_id, identity_of(key))
  redis.pcall('PEXPIRE', marks, DEAD_MARKS_MS)
end

local function mark_dead_letter(key, field, value)
  local marks, counts = dead_marks_of(key)
  redis.pcall('HSET', marks, field, value)
  redis.pcall('PEXPIRE', marks, DEAD_MARKS_MS)
  redis.pcall('HINCRBY', counts, 'repairs', 1)
end

local function resolve_dead_letters(key)
  local fields = redis.pcall('HGETALL', (dead_marks_of(key)))
  local identity = fields[1] and identity_of(key)
  for at = 1, #fields, 2 do
    if fields[at + 1] == identity then mark_dead_letter(key, fields[at], 'resolved') end
  end
end

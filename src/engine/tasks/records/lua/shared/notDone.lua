-- A successful execution normally marks its task as done. There are two exceptions:
-- - A node in the execution reported a different outcome.
-- - The execution started too late, and skipped the task.
--
-- In both cases, `mark_not_done` adds the attempt's fencing token to the task's `not_done` field. `is_not_done` looks
-- for a token there. A token with the prefix `FINAL` belongs to a run from which not even Complete is accepted.
--
-- The field holds the last 50 tokens, at 17 characters each. It is kept when a new task reuses the key, because an
-- execution of the old task may still be running.
local FINAL = '!'
local function is_not_done(task, fence) return task.not_done ~= nil and string.find(task.not_done, fence, 1, true) ~= nil end
local function mark_not_done(key, task, fence)
  if is_not_done(task, fence) then return end
  redis.call('HSET', key, 'not_done', string.sub((task.not_done or '') .. ' ' .. fence, -850))
end

-- Returns whether a Cancel has asked to end the attempt, so that not even Complete is accepted from it. A dead letter is
-- not canceled, and its task still becomes done: a replay would otherwise repeat the work.
local function is_stopped(task, fence)
  return task.stopped_fence ~= nil and tonumber(fence) <= tonumber(task.stopped_fence) and task.state ~= 'dead_lettered'
end

-- Runs whose execution may end well without having done the task: a node of it reported another outcome, or it started
-- too late to get the task. The field `not_done` has their fences. `is_not_done(task, fence)` tells whether a run is one
-- of them, and `mark_not_done(key, task, fence)` adds it. The last 50 are kept, 17 characters each,
-- also when the key is reused: such an execution may end after the next task has begun.
local function is_not_done(task, fence) return task.not_done ~= nil and string.find(task.not_done, fence, 1, true) ~= nil end
local function mark_not_done(key, task, fence)
  if is_not_done(task, fence) then return end
  redis.call('HSET', key, 'not_done', string.sub((task.not_done or '') .. ' ' .. fence, -850))
end

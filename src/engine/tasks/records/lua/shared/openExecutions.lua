-- An execution is open from its start until it reports its end, or completes its task. It can outlast its attempt, for
-- example after a timeout, so the task's `open_executions` field lists each as ` <fencing token><mark><execution ID>`.
-- An execution whose process died stays listed, and the list keeps about the last 50.
--
-- | mark | the execution |
-- |---|---|
-- | WORKING | may still finish the task |
-- | REPORTED | has reported another outcome, and has neither timed out nor been suspended since |
local WORKING, REPORTED = ':', '='
local function with_execution(task, fence, execution)
  return string.sub((task.open_executions or '') .. ' ' .. fence .. WORKING .. execution, -1300)
end

-- Iterates over the mark and ID of each open execution.
local function open_executions_of(task) return string.gmatch(task.open_executions or '', ' %d+([:=])(%S+)') end

-- Sets the mark of an attempt's open executions. Without a mark, removes them.
local function mark_execution(key, task, fence, mark)
  if not task.open_executions then return end
  local list = string.gsub(task.open_executions, ' ' .. fence .. '[:=](%S+)', mark and ' ' .. fence .. mark .. '%1' or '')
  if list == '' then redis.call('HDEL', key, 'open_executions') else redis.call('HSET', key, 'open_executions', list) end
end

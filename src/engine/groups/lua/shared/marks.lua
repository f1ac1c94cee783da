-- `mark_child(children, index, event)` records a child's status as one character (its mark), so that a reader can find
-- the few running or failed children of a large group without reading the others. Each `marks:<n>` field of the
-- `children` hash covers 500 children. A dot or a missing character means not started. Versions up to 1.1 write no
-- marks.
local MARKS_PER_FIELD = 500
local MARKS = {started = 's', reopened = 's', done = 'd', dead_lettered = 'x', canceled = 'c', unpublished = 'u'}
local function mark_child(children, index, event)
  local field, before = 'marks:' .. math.floor(index / MARKS_PER_FIELD), index % MARKS_PER_FIELD
  local marks = redis.call('HGET', children, field)
  -- Do not recreate an expired `children` hash: the new hash would have no TTL.
  if not marks and redis.call('EXISTS', children) == 0 then return end
  marks = (marks or '') .. string.rep('.', before + 1 - #(marks or ''))
  if event == 'started' and string.sub(marks, before + 1, before + 1) ~= '.' then return end
  redis.call('HSET', children, field, string.sub(marks, 1, before) .. MARKS[event] .. string.sub(marks, before + 2))
end

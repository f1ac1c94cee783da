-- `mark_child(children, index, event)` records a child's progress as one character, so that a reader finds the few running or
-- failed children of a large group without reading the others. The field `marks:<n>` of `children` covers the nth 500
-- children; a dot or a missing character is a child that has not started. Versions up to 1.1 write no marks.
local MARKS_PER_FIELD = 500
local MARKS = {started = 's', done = 'd', dead_lettered = 'x', canceled = 'c', unpublished = 'u'}
local function mark_child(children, index, event)
  local field, before = 'marks:' .. math.floor(index / MARKS_PER_FIELD), index % MARKS_PER_FIELD
  local marks = redis.call('HGET', children, field)
  -- A new hash would have no TTL.
  if not marks and redis.call('EXISTS', children) == 0 then return end
  marks = (marks or '') .. string.rep('.', before + 1 - #(marks or ''))
  if event == 'started' and string.sub(marks, before + 1, before + 1) ~= '.' then return end
  redis.call('HSET', children, field, string.sub(marks, 1, before) .. MARKS[event] .. string.sub(marks, before + 2))
end

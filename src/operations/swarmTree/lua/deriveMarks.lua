-- Fills in missing status marks (see `marks.lua`) for a group's child tasks. Version 1.1 and earlier write no mark when
-- a child finishes, so the mark is derived from the child's completion record.
-- @compat 1.1.0 data
--
-- ARG.from, ARG.marks: the index of the first child, and the stored marks from that index on
-- ARG.collectedAt: a child that succeeded after this time (Unix time in ms) gets the mark `l`, for too late
-- Reply: the corrected marks
-- include engine/groups/marks
local indexes, marks = {}, {}
for at = 1, #ARG.marks do indexes[at] = tostring(ARG.from + at - 1) end
for at, completion in ipairs(redis.call('HMGET', KEY.completions, unpack(indexes))) do
  marks[at] = completion and MARKS[string.match(completion, '"end":"([%l_]+)"')] or string.sub(ARG.marks, at, at)
  local ended_at = marks[at] == 'd' and ARG.collectedAt and string.match(completion or '', '^!.*"span":%[%d+,(%d+)')
  if ended_at and tonumber(ended_at) > ARG.collectedAt then marks[at] = 'l' end
end
return table.concat(marks)

-- Fills in missing status marks (see `marks.lua`) for a group's child tasks. Version 1.1 and earlier write no mark when
-- a child finishes, so the mark is derived from the child's completion record.
-- @compat 1.1.0 data
--
-- ARG.from, ARG.marks: the index of the first child, and the stored marks from that index on
-- Reply: the corrected marks
-- include engine/groups/marks
local indexes, marks = {}, {}
for at = 1, #ARG.marks do indexes[at] = tostring(ARG.from + at - 1) end
for at, completion in ipairs(redis.call('HMGET', KEY.completions, unpack(indexes))) do
  marks[at] = completion and MARKS[string.match(completion, '"end":"([%l_]+)"')] or string.sub(ARG.marks, at, at)
end
return table.concat(marks)

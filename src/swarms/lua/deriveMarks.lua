-- Completes the marks of children that a version without marks has ended.
--
-- KEYS: the completions of a group. ARGV: index of the first child; the stored marks from there on. Reply: these marks.
-- include groups/marks
local indexes, marks = {}, {}
for at = 1, #ARGV[2] do indexes[at] = tostring(ARGV[1] + at - 1) end
for at, completion in ipairs(redis.call('HMGET', KEYS[1], unpack(indexes))) do
  marks[at] = completion and MARKS[string.match(completion, '"end":"([%l_]+)"')] or string.sub(ARGV[2], at, at)
end
return table.concat(marks)

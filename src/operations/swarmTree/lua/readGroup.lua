-- Atomically reads a group and the status marks of its children (see `marks.lua`).
--
-- ARG.fields: the hash fields to read
-- Reply: an empty list if the group does not exist, otherwise:
--   1. the field values
--   2. a string with one mark per child
--   3. the number of children that have ended
--   4. the `plan` field, only if the group lacks the much smaller `about` field
-- include engine/groups/marks
local total, about = unpack(redis.call('HMGET', KEY.group, 'total', 'about'))
if not total then return {} end
local marks = {}
for from = 0, total - 1, MARKS_PER_FIELD do
  local stored = redis.call('HGET', KEY.children, 'marks:' .. #marks) or ''
  marks[#marks + 1] = stored .. string.rep('.', math.min(MARKS_PER_FIELD, total - from) - #stored)
end
local plan = not about and redis.call('HGET', KEY.group, 'plan')
return {redis.call('HMGET', KEY.group, unpack(ARG.fields)), table.concat(marks), redis.call('HLEN', KEY.completions), plan}

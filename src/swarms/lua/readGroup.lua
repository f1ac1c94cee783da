-- Reads a group together with the marks of its children, so that both are of the same moment.
--
-- KEYS: those of a group. ARGV: fields of the group.
-- Reply: an empty list when it does not exist. Otherwise the values of the fields; a mark for each child; the number of
--   children that have ended; the plan of its join if it has no description, which is much shorter.
-- include groups/marks
local base, children, completions = KEYS[1], KEYS[2], KEYS[4]
local total, about = unpack(redis.call('HMGET', base, 'total', 'about'))
if not total then return {} end
local marks = {}
for from = 0, total - 1, MARKS_PER_FIELD do
  local stored = redis.call('HGET', children, 'marks:' .. #marks) or ''
  marks[#marks + 1] = stored .. string.rep('.', math.min(MARKS_PER_FIELD, total - from) - #stored)
end
local plan = not about and redis.call('HGET', base, 'plan')
return {redis.call('HMGET', base, unpack(ARGV)), table.concat(marks), redis.call('HLEN', completions), plan}

-- Forgets the tasks before ARG.rank that were due in ARG.lane before ARG.before, because their messages are gone.
--
-- Reply: 1
-- include engine/tasks/lifecycle/setAside
local MAX_PER_CALL = 1000
for _, member in ipairs(earlier_than(KEY.set, ARG.rank, MAX_PER_CALL)) do
  local due_at, lane = whereabouts(member)
  if lane == ARG.lane and tonumber(due_at) < ARG.before then redis.call('ZREM', KEY.set, member) end
end
return 1

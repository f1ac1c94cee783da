-- Records where unstarted tasks are being republished to.
--
-- KEY.sets: `Keys.setAside` of each task, all with the same hash tag
-- ARG.moves: `lane` is '' for the task queue. With `isCorrection`, a task that has started since is left out.
-- Reply: 1
-- include engine/tasks/lifecycle/setAside
for i, move in ipairs(ARG.moves) do
  local set = KEY.sets[i]
  if remove_rank(set, move.rank) or not move.isCorrection then
    redis.call('ZADD', set, 0, move.rank .. ' ' .. move.dueAt .. ' ' .. move.lane)
    redis.call('PEXPIRE', set, ARG.ttlMs)
  end
end
return 1

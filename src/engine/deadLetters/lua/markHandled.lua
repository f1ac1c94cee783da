-- Marks a dead letter as handled by the workflow that waited for its task.
--
-- KEY.task: only names the marks, and need not exist
-- Reply: 1
-- include base/redis/deadMarks
mark_dead_letter(KEY.task, 'handled:' .. ARG.deadId, 1)
return 1

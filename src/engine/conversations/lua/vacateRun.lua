-- Records that one execution of a conversation's task is over. If no others remain, announces that the conversation's
-- next task may start.
--
-- ARG.channel: the pub/sub channel for task changes
-- Reply: 1 if this was the task's last running execution, otherwise 0.
-- include engine/conversations/occupancy
if not vacate(KEY.task, ARG.fence) then return 0 end
redis.call('PUBLISH', ARG.channel, KEY.task)
return 1

-- Notes that a task's dead letter was replayed. Does nothing if the task has started again, or has another dead letter.
local task = redis.call('HMGET', KEY.task, 'state', 'dead_id')
if task[1] ~= 'dead_lettered' or task[2] ~= ARG.deadId then return 0 end
redis.call('HSET', KEY.task, 'replayed_id', ARG.deadId)
return 1

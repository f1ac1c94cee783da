-- Copies the failed steps of a done task to its group. After Hand Off or Fan Out a child consists of several tasks, so
-- the child's field `steps:<index>` lists pairs of a task key and that task's steps.
--
-- The steps stay text, because cjson rejects some error messages, such as those with half a surrogate pair.
--
-- ARG.failedSteps: JSON
-- Reply: 1, or 0 if the group has expired or been replaced
local writer = redis.call('HGET', KEY.group, 'writer')
if not writer or string.sub(writer, 1, #ARG.nonce) ~= ARG.nonce or redis.call('EXISTS', KEY.children) == 0 then return 0 end
local field = 'steps:' .. ARG.index
local tasks = cjson.decode(redis.call('HGET', KEY.children, field) or '[]')
if #tasks == 0 then redis.call('HINCRBY', KEY.group, 'with_failed_steps', 1) end
local at = 1
while tasks[at] and tasks[at][1] ~= ARG.taskKey do at = at + 1 end
-- A task's steps grow if its execution goes on after Complete. The trigger may have read them before, and report later.
if tasks[at] and #tasks[at][2] > #ARG.failedSteps then return 1 end
tasks[at] = {ARG.taskKey, ARG.failedSteps}
redis.call('HSET', KEY.children, field, cjson.encode(tasks))
return 1

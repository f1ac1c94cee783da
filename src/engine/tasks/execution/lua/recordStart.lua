-- Records where an attempt starts. An attempt that continues also takes over the cached responses that its kept
-- steps have used, so that a later pass of a loop does not get one of them again, and the chat turns that they have
-- saved. Idempotent.
--
-- KEY.cache: the task's response cache (see responseCache/store.ts)
-- ARG.start: the `StartingPoint` as JSON
-- ARG.previous, ARG.untilMs: the fencing token of the attempt that is continued, and when its kept steps ended
-- ARG.forgetsResponses, ARG.forgetsSteps: delete the cached responses, or the journal
-- Reply: the cache keys that the kept steps have asked for; none if the attempt has lost its lease
-- include base/redis/endTask
-- include base/redis/fields
local task = read_fields(KEY.task, 'state', 'fence', 'answers', 'steps', 'turns')
local names = {}
if task.state ~= 'running' or task.fence ~= ARG.fence then return names end
if ARG.start then redis.call('HSET', KEY.task, 'start', ARG.start) end
if ARG.forgetsResponses then delete_responses(KEY.task, task) end
if ARG.forgetsSteps then delete_steps(KEY.task, task) end
if not ARG.previous then return names end

-- A stamp begins with a fencing token and a time. Returns this attempt's stamp if it takes the entry over.
local function taken_over(stamp)
  local fence, at, rest = string.match(stamp, '^(%d+) (%d+)(.*)$')
  if tonumber(fence) >= ARG.previous and tonumber(at) <= ARG.untilMs then return ARG.fence .. ' ' .. at .. rest, rest end
end
if task.turns then
  local turns = cjson.decode(task.turns)
  for id, stamp in pairs(turns) do turns[id] = taken_over(stamp) or stamp end
  redis.call('HSET', KEY.task, 'turns', cjson.encode(turns))
end
for _, field in ipairs(task.answers and redis.call('HKEYS', KEY.cache) or {}) do
  if string.sub(field, 1, 5) == 'used:' then
    local stamp, asked = taken_over(redis.call('HGET', KEY.cache, field))
    if stamp then redis.call('HSET', KEY.cache, field, stamp) end
    for name in string.gmatch(asked or '', '%S+') do names[#names + 1] = name end
  end
end
return names

-- Runs before an LLM request. Checks whether the task has been stopped, and looks up a cached response from an earlier
-- run.
--
-- The last attempt ignores responses from failed attempts, because those responses may have caused the failures. Some
-- runs, such as a crashed run, do not count as failed attempts, so their responses can still be reused.
--
-- KEY.cache: the task's response cache (see responseCache/store.ts).
-- ARG.exact, ARG.similar: the request's cache keys. Without `exact`, the lookup is skipped.
-- Reply: {1 if the task has been stopped, else 0; the cached response or ''}.
-- include base/redis/clock
-- include base/redis/fields
local task = read_fields(KEY.task, 'stop', 'answers', 'attempts')
if task.stop then return {1, ''} end
if not task.answers or not ARG.exact then return {0, ''} end
local function cached_response(name)
  local fence, attempts, response = string.match(redis.call('HGET', KEY.cache, name) or '', '^(%d+) (%d+) ?(.*)$')
  local counts = fence and fence ~= ARG.fence and (not ARG.isLast or attempts == task.attempts)
  if not counts then return nil end
  -- Requests are numbered in memory, so after a wait another process can ask for a number that this attempt has had.
  -- A run that has lost its lease must not replace the note of a later attempt either.
  local user = string.match(redis.call('HGET', KEY.cache, 'used:' .. name) or '0', '^%d+')
  local is_repeat = user == ARG.fence and redis.call('HGET', KEY.cache, 'reused:' .. name) == ARG.process
  if tonumber(user) >= tonumber(ARG.fence) and not is_repeat then return nil end
  local stamp = table.concat({ARG.fence, ARG.at, ARG.exact, ARG.similar}, ' ')
  -- Use `pcall`, because a full Redis rejects this write, and the response is still worth returning.
  redis.pcall('HSET', KEY.cache, 'reused:' .. name, ARG.process, 'used:' .. name, stamp)
  return response
end
local exact = cached_response(ARG.exact)
if exact then return {0, exact} end
local similar = redis.call('HGET', KEY.cache, ARG.similar)
if similar and string.sub(ARG.similar, 1, #TIMED_PREFIX) == TIMED_PREFIX then
  if now_ms >= tonumber(redis.call('HGET', KEY.cache, 'until:' .. similar) or 0) then return {0, ''} end
end
return {0, similar and cached_response(similar) or ''}

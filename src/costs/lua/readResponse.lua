-- Runs before an LLM request. Checks whether the task has been stopped, and looks up a cached response from an earlier
-- run.
--
-- The last attempt ignores responses from failed attempts, because those responses may have caused the failures. Some
-- runs, such as a crashed run, do not count as failed attempts, so their responses can still be reused.
--
-- KEY.cache: the task's response cache (see responseCache.ts).
-- ARG.exact, ARG.similar: the request's cache keys. Without `exact`, the lookup is skipped.
-- Reply: {1 if the task has been stopped, else 0; the cached response or ''}.
-- include redis/fields
local task = read_fields(KEY.task, 'stop', 'answers', 'attempts')
if task.stop then return {1, ''} end
if not task.answers or not ARG.exact then return {0, ''} end
local function cached_response(name)
  local fence, attempts, response = string.match(redis.call('HGET', KEY.cache, name) or '', '^(%d+) (%d+) ?(.*)$')
  local counts = fence and fence ~= ARG.fence and (not ARG.isLast or attempts == task.attempts)
  return counts and response
end
local exact = cached_response(ARG.exact)
if exact then return {0, exact} end
local similar = redis.call('HGET', KEY.cache, ARG.similar)
return {0, similar and cached_response(similar) or ''}

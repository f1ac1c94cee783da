-- Runs before an LLM request. Checks whether the task has been stopped, and looks up a cached response from an earlier
-- run.
--
-- The last attempt ignores responses from failed attempts, because those responses may have caused the failures. Some
-- runs, such as a crashed run, do not count as failed attempts, so their responses can still be reused.
--
-- KEYS:
-- - the task hash
-- - the task's response cache (see responseCache.ts)
-- ARGV:
-- - the attempt's fencing token
-- - 1 on the last attempt, else 0
-- - the request's `exact` cache key, or '' to skip the lookup
-- - the request's `similar` cache key
-- Reply: {1 if the task has been stopped, else 0; the cached response or ''}.
-- include redis/fields
local task = read_fields(KEYS[1], 'stop', 'answers', 'attempts')
if task.stop then return {1, ''} end
if not task.answers or ARGV[3] == '' then return {0, ''} end
local function cached_response(name)
  local fence, attempts, response = string.match(redis.call('HGET', KEYS[2], name) or '', '^(%d+) (%d+) ?(.*)$')
  local counts = fence and fence ~= ARGV[1] and (ARGV[2] == '0' or attempts == task.attempts)
  return counts and response
end
local exact = cached_response(ARGV[3])
if exact then return {0, exact} end
local similar = redis.call('HGET', KEYS[2], ARGV[4])
return {0, similar and cached_response(similar) or ''}

-- What a call of a model must know about its task: whether a person stopped it, and the answer that an earlier run got to
-- the same call.
--
-- KEYS: the task hash; the hash of its answers.
-- ARGV: fence; 1 on the last attempt (else 0); then the names of the call as in storeAnswer ('' for no answer). The last
--   attempt uses only answers of runs that used up no attempt, such as one that crashed: what failed every time may be
--   the answer.
-- Reply: 1 when the task was stopped, else 0; then the answer ('' for none).
-- include redis/fields
local task = read_fields(KEYS[1], 'stop', 'answers', 'attempts')
if task.stop then return {1, ''} end
if not task.answers or ARGV[3] == '' then return {0, ''} end
local function cached_response(name)
  local fence, attempts, response = string.match(redis.call('HGET', KEYS[2], name) or '', '^(%d+) (%d+) (.*)$')
  local counts = fence and fence ~= ARGV[1] and (ARGV[2] == '0' or attempts == task.attempts)
  return counts and response
end
local exact = cached_response(ARGV[3])
if exact then return {0, exact} end
local similar = redis.call('HGET', KEYS[2], ARGV[4])
return {0, similar and cached_response(similar) or ''}

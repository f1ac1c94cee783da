-- Keeps the answer to a call of a model for later attempts of its task.
--
-- KEYS: the task hash; the hash of its answers.
-- ARGV: fence; how long the answers are kept (ms); two names of the call: that of its exact prompt, and that of the
--   prompt without what differs between attempts; the answer.
-- Reply: 1, or 0 when the run no longer owns the task.
-- include redis/fields
local key, cache_key, exact = KEYS[1], KEYS[2], ARGV[3]
local task = read_fields(key, 'state', 'fence', 'attempts', 'answers')
if (task.state ~= 'running' and task.state ~= 'waiting') or task.fence ~= ARGV[1] then return 0 end
if not task.answers then
  -- Earlier work with this key may have left some: when it never ended, or a process of version 1.0 recorded its end.
  redis.call('DEL', cache_key)
  redis.call('HSET', key, 'answers', cache_key)
end
redis.call('HSET', cache_key, exact, ARGV[1] .. ' ' .. (task.attempts or '0') .. ' ' .. ARGV[5], ARGV[4], exact)
redis.call('PEXPIRE', cache_key, ARGV[2])
return 1

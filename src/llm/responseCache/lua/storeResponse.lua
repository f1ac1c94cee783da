-- Adds an entry to a task's response cache for later attempts: either an LLM response, or a record of the request that
-- produced a chat memory turn.
--
-- KEY.cache: the task's response cache (see responseCache/store.ts).
-- ARG.maxBytes: the maximum number of bytes that a task may write.
-- ARG.similar: the response's `similar` cache key, or ''.
-- Reply: 1, or 0 if the attempt has lost its lease or the entry would exceed a size limit.
-- include base/redis/clock
-- include base/redis/fields
-- Size limit for the data stored about one chat memory turn (a user message and its reply). It is small because every
-- LLM request with that turn in its history reads the data.
local MAX_TURN_BYTES = 32768
local task = read_fields(KEY.task, 'state', 'fence', 'attempts', 'answers')
if (task.state ~= 'running' and task.state ~= 'waiting') or task.fence ~= ARG.fence then return 0 end
if not task.answers then
  -- An earlier task with the same key may have left its cache behind, if it never finished.
  redis.call('DEL', KEY.cache)
  redis.call('HSET', KEY.task, 'answers', KEY.cache)
end
local value = ARG.value
local bytes = (tonumber(redis.call('HGET', KEY.cache, 'bytes')) or 0) + #ARG.field + #value + #ARG.similar
if bytes > ARG.maxBytes then return 0 end
if ARG.kind == 'turn' then
  value = (redis.call('HGET', KEY.cache, ARG.field) or '') .. value
  if #value > MAX_TURN_BYTES then return 0 end
else
  local is_compact = string.sub(value, 1, 1) == COMPACT_PREFIX
  value = ARG.fence .. ' ' .. (task.attempts or '0') .. (is_compact and '' or ' ') .. value
  redis.call('HSET', KEY.cache, 'used:' .. ARG.field, table.concat({ARG.fence, ARG.at, ARG.field, ARG.similar}, ' '))
end
redis.call('HSET', KEY.cache, ARG.field, value, 'bytes', bytes)
if ARG.similar ~= '' then redis.call('HSET', KEY.cache, ARG.similar, ARG.field) end
if string.sub(ARG.similar, 1, #TIMED_PREFIX) == TIMED_PREFIX then
  redis.call('HSET', KEY.cache, 'until:' .. ARG.field, int(now_ms + TIMED_MS))
elseif ARG.kind == 'response' then
  -- The `similar` key of an evicted response may still point to this field.
  redis.call('HDEL', KEY.cache, 'until:' .. ARG.field)
end
redis.call('PEXPIRE', KEY.cache, ARG.ttlMs)
return 1

-- Notes in a task what came of a call, for people.
--
-- KEYS: the task hash. ARGV: who was called, the end that was told, what came of it. Reply: 1, or 0 when the task tells
--   another end by now.
-- include redis/fields
local callbacks = read_fields(KEYS[1], 'callbacks').callbacks
local notified = cjson.decode(callbacks or '{}')
if string.match(notified[ARGV[1]] or '', '^%d*') ~= ARGV[2] then return 0 end
notified[ARGV[1]] = ARGV[2] .. ' ' .. ARGV[3]
redis.call('HSET', KEYS[1], 'callbacks', cjson.encode(notified))
return 1

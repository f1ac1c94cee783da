-- Adds a dead letter to the index of its queue. Safe to repeat. The first ones have their content in the index too,
-- because they are shown first. An index to which nothing is added expires: its queue may be deleted.
--
-- KEYS: order, summaries and contents of the index. ARGV: name of the entry, when it failed (ms), summary (JSON), whole
--   dead letter (JSON; '': too large), how many dead letters the index may have. Reply: 1.
local MAX_CONTENTS, MAX_CONTENT_BYTES, TTL_MS = 5000, 24576, 30 * 86400000
local entry, content = ARGV[1], ARGV[4]
if not redis.call('ZSCORE', KEYS[1], entry) and redis.call('ZCARD', KEYS[1]) >= tonumber(ARGV[5]) then return 1 end
redis.call('ZADD', KEYS[1], ARGV[2], entry)
redis.call('HSET', KEYS[2], entry, ARGV[3])
local fits = content ~= '' and #content <= MAX_CONTENT_BYTES and redis.call('HLEN', KEYS[3]) < MAX_CONTENTS
if fits then redis.call('HSET', KEYS[3], entry, content) end
for _, key in ipairs(KEYS) do redis.call('PEXPIRE', key, TTL_MS) end
return 1

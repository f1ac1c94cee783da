-- Adds a dead letter to the index of its queue. Idempotent. Only the first `MAX_CONTENTS` entries are stored in full,
-- because listings start with the oldest entries. The index expires 30 days after the last addition, so that a deleted
-- queue does not leave its index behind.
--
-- KEYS: `order`, `summaries` and `contents` of `Keys.deadLetters`
-- ARGV:
--   1. entry name
--   2. time of the failure (Unix time in ms)
--   3. summary (JSON)
--   4. the full dead letter (JSON), or '' if it is too large
--   5. maximum number of entries
-- Reply: 1
local MAX_CONTENTS, MAX_CONTENT_BYTES, TTL_MS = 5000, 24576, 30 * 86400000
local entry, content = ARGV[1], ARGV[4]
if not redis.call('ZSCORE', KEYS[1], entry) and redis.call('ZCARD', KEYS[1]) >= tonumber(ARGV[5]) then return 1 end
redis.call('ZADD', KEYS[1], ARGV[2], entry)
redis.call('HSET', KEYS[2], entry, ARGV[3])
local fits = content ~= '' and #content <= MAX_CONTENT_BYTES and redis.call('HLEN', KEYS[3]) < MAX_CONTENTS
if fits then redis.call('HSET', KEYS[3], entry, content) end
for _, key in ipairs(KEYS) do redis.call('PEXPIRE', key, TTL_MS) end
return 1

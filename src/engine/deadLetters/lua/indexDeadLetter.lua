-- Adds a dead letter to the index of its queue. Idempotent. Only the first `MAX_CONTENTS` entries are stored in full,
-- because listings start with the oldest entries. The index expires 30 days after the last addition, so that a deleted
-- queue does not leave its index behind.
--
-- ARG.failedAt: Unix time in ms.
-- ARG.summary, ARG.content: JSON. `content` is the full dead letter, or nil if it is too large.
-- Reply: 1
local MAX_CONTENTS, MAX_CONTENT_BYTES, TTL_MS = 5000, 24576, 30 * 86400000
if not redis.call('ZSCORE', KEY.order, ARG.entry) and redis.call('ZCARD', KEY.order) >= ARG.maxEntries then return 1 end
redis.call('ZADD', KEY.order, ARG.failedAt, ARG.entry)
redis.call('HSET', KEY.summaries, ARG.entry, ARG.summary)
local fits = ARG.content and #ARG.content <= MAX_CONTENT_BYTES and redis.call('HLEN', KEY.contents) < MAX_CONTENTS
if fits then redis.call('HSET', KEY.contents, ARG.entry, ARG.content) end
for _, key in pairs(KEY) do redis.call('PEXPIRE', key, TTL_MS) end
return 1

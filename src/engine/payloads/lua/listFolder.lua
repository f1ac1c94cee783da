-- Lists a folder of a file store, and schedules its check.
--
-- ARG.entry: the `FolderEntry` (JSON)
-- Reply: nil.
-- include base/redis/clock
redis.call('HSET', KEY.folders, ARG.folder, ARG.entry)
redis.call('ZADD', KEY.checks, int(now_ms + ARG.delayMs), ARG.folder)
extend_ttl(KEY.folders, LIST_TTL_MS)
extend_ttl(KEY.checks, LIST_TTL_MS)

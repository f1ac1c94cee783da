-- The hash `KEY.waiters` has the field `slots`, which is the number of n8n slots in the installation, and entries of
-- the form `<kind> <ID>` = `<expiry in Unix ms> <JSON>`:
--
-- | kind | ID | JSON |
-- |---|---|---|
-- | holder | of an execution, or of a task with a reservation | the `Holder` |
-- | blocked | the name of the parent of a task that found no slot | that task's ancestors |
-- | evicted | of a holder that must give up its slot | `true` |
--
-- `write_entry` adds or renews an entry for `ARG.entryMs`. The hash lasts `ARG.hashMs`, so that `slots` is still known
-- when the next burst begins.
-- include base/redis/clock
local function write_entry(kind, id, json)
  redis.call('HSET', KEY.waiters, kind .. ' ' .. id, int(now_ms + ARG.entryMs) .. ' ' .. json)
  extend_ttl(KEY.waiters, ARG.hashMs)
end

-- Stores a payload of files. It has no field `content`, so to releases before 1.4.0 it does not exist.
--
-- ARG.files: the list of `StoredFile` (JSON)
-- ARG.users, ARG.follows: see `FileLifetime`
-- Reply: nil.
redis.call('HSET', KEY.payload, 'files', ARG.files, 'installation', ARG.installation)
if ARG.users then redis.call('HSET', KEY.payload, 'users', ARG.users) end
if ARG.follows then redis.call('HSET', KEY.payload, 'follows', ARG.follows) end
redis.call('PEXPIRE', KEY.payload, ARG.ttlMs)

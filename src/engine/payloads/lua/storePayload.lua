-- Stores a payload and sets its TTL atomically, so that no payload is left without an expiry.
--
-- ARG.claims: space-separated references (claims) to other payloads that this payload gives access to.
-- ARG.fileName: '' if the file is unnamed. It is stored for every file, so that the field marks a payload as a file.
-- Reply: nil.
redis.call('HSET', KEY.payload, 'content', ARG.content, 'type', ARG.contentType)
if ARG.claims then redis.call('HSET', KEY.payload, 'claims', ARG.claims) end
if ARG.isFile then redis.call('HSET', KEY.payload, 'name', ARG.fileName) end
redis.call('PEXPIRE', KEY.payload, ARG.ttlMs)

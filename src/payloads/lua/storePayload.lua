-- Stores a payload and its time to live in one step, so that none is kept forever.
--
-- KEYS: the claim. ARGV: content, content type, time to live ms, claims that it gives access to (by blanks), of a file its
-- name ('' for none).
redis.call('HSET', KEYS[1], 'content', ARGV[1], 'type', ARGV[2])
if ARGV[4] ~= '' then redis.call('HSET', KEYS[1], 'claims', ARGV[4]) end
if ARGV[5] then redis.call('HSET', KEYS[1], 'name', ARGV[5]) end
redis.call('PEXPIRE', KEYS[1], tonumber(ARGV[3]))

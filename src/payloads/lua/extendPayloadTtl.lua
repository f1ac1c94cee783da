-- Lengthens the life of a payload. It never shortens it, and gives no end to a payload that has none.
--
-- KEYS: the claim. ARGV: how long the payload is kept at least, ms.
local left = redis.call('PTTL', KEYS[1])
if left >= 0 and left < tonumber(ARGV[1]) then redis.call('PEXPIRE', KEYS[1], tonumber(ARGV[1])) end

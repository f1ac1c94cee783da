-- Extends a payload's TTL. Never shortens a TTL, and never adds a TTL to a persistent key.
--
-- Reply: nil.
local left = redis.call('PTTL', KEY.payload)
if left >= 0 and left < tonumber(ARG.minMs) then redis.call('PEXPIRE', KEY.payload, ARG.minMs) end

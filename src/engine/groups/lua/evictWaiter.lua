-- Tells a holder to give up its n8n slot. It learns of this at its next renewal.
--
-- Reply: none
-- include engine/groups/waiterEntries
if redis.call('HGET', KEY.waiters, 'holder ' .. ARG.id) then write_entry('evicted', ARG.id, 'true') end

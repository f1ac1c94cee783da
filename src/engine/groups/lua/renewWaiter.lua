-- Renews the holder of an n8n slot.
--
-- ARG.holder: the `Holder` as JSON
-- ARG.slots: the number of slots in the installation, if known
-- ARG.restores: whether to add the holder again if it is missing, for example after a data loss
-- Reply: 1 if the holder must give up its slot, else 0
-- include engine/groups/waiterEntries
if not ARG.restores and not redis.call('HGET', KEY.waiters, 'holder ' .. ARG.id) then return 0 end
write_entry('holder', ARG.id, ARG.holder)
if ARG.slots then redis.call('HSET', KEY.waiters, 'slots', ARG.slots) end
return redis.call('HGET', KEY.waiters, 'evicted ' .. ARG.id) and 1 or 0

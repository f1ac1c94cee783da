-- Stores or deletes the note that says why an unfinished child is held. See holdNotes.ts.
--
-- ARG.note: nil deletes the note
-- Reply: nil
local writer = redis.call('HGET', KEY.group, 'writer')
if not writer or string.sub(writer, 1, #ARG.nonce) ~= ARG.nonce then return end
if not redis.call('HGET', KEY.children, ARG.index) or redis.call('HGET', KEY.completions, ARG.index) then return end
local field = 'held:' .. ARG.index
if ARG.note then redis.call('HSET', KEY.children, field, ARG.note) else redis.call('HDEL', KEY.children, field) end

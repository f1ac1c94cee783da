-- Stores a note for each message that was requeued for a pause or a shutdown. The note says how far processing had got,
-- and a second field has the message's rank.
--
-- ARG.notes: `name` is the message's hash. An entry without `progress` deletes the note.
-- Reply: 1.
local MAX_NOTES = 50000
-- Bound the hash's size. Entries leak when their messages are purged or are taken by another consumer.
if redis.call('HLEN', KEY.notes) > MAX_NOTES then redis.call('UNLINK', KEY.notes) end
for _, note in ipairs(ARG.notes) do
  if note.progress then redis.call('HSET', KEY.notes, note.name, note.progress) else redis.call('HDEL', KEY.notes, note.name) end
end
redis.call('PEXPIRE', KEY.notes, ARG.ttlMs)
return 1

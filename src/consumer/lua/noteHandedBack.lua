-- Notes how far deliveries had got when a pause returned them to their queue.
--
-- KEYS: the notes of a queue (hash). ARGV: how long they are kept (ms); then pairs of message and note ('' deletes it).
-- Reply: 1.
local MAX_NOTES = 50000
-- Notes stay behind when their messages are purged, or go to a trigger of an earlier version.
if redis.call('HLEN', KEYS[1]) > MAX_NOTES then redis.call('UNLINK', KEYS[1]) end
for at = 2, #ARGV, 2 do
  if ARGV[at + 1] == '' then redis.call('HDEL', KEYS[1], ARGV[at]) else redis.call('HSET', KEYS[1], ARGV[at], ARGV[at + 1]) end
end
redis.call('PEXPIRE', KEYS[1], ARGV[1])
return 1

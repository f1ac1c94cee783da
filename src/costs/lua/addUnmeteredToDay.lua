-- Changes the unmetered nodes in the cost report of a day.
--
-- KEYS: usage of the day (`Keys.costs`).
-- ARGV: its TTL (ms); the change, as `add_usage` takes it; ID and name of the workflow; then the prefixes of the fields.
-- Reply: 1.
-- include costs/usageFields
local usage = KEYS[1]
for k = 5, #ARGV do add_usage('', usage, ARGV[k] .. 'unmetered', ARGV[2]) end
redis.call('HSET', usage, 'workflow\n' .. ARGV[3] .. '\nname', ARGV[4])
redis.call('PEXPIRE', usage, ARGV[1])
return 1

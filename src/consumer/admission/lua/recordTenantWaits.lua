-- Notes that tasks wait in their trigger, for those who look one up.
--
-- KEYS: a text for each task, all with one hash tag. ARGV: how long it counts (ms). Reply: 1.
for _, key in ipairs(KEYS) do redis.call('SET', key, '1', 'PX', ARGV[1]) end
return 1

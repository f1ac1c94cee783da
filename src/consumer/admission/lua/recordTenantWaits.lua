-- Records that tasks wait for a tenant permit, so that lookups can show it.
--
-- KEYS: a text for each task, all with one hash tag. ARGV: how long it counts (ms). Reply: 1.
for _, key in ipairs(KEYS) do redis.call('SET', key, '1', 'PX', ARGV[1]) end
return 1

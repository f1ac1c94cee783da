-- Gives back a lease that was not used, so that no crash is counted. Other work of the same key waits until the
-- message is back.
--
-- KEYS: the task hash. ARGV: fence; ms until the message is back. Reply: 1, or 0 when another run has the lease.
-- include redis/clock
-- include redis/fields
local task = read_fields(KEYS[1], 'state', 'fence')
if task.state ~= 'running' or task.fence ~= ARGV[1] then return 0 end
redis.call('HSET', KEYS[1], 'lease_until', int(now_ms + tonumber(ARGV[2])), 'released', 1)
return 1

-- Lengthens a lease and never shortens it.
--
-- KEYS: the task hash. ARGV: fence, ms from now. Reply: end of the lease (ms since 1970), or 0 when the run no longer
--   owns the task.
-- include redis/fields
-- include redis/lease
local key, ms = KEYS[1], tonumber(ARGV[2])
local task = read_fields(key, 'state', 'fence', 'lease_until', 'released', 'heard_until')
if task.state ~= 'running' or task.fence ~= ARGV[1] or task.released then return '0' end
extend_ttl(key, 2 * ms)
-- A node may have asked for longer than the renewals do.
if (tonumber(task.heard_until) or 0) < now_ms + 8 * ms then record_heartbeat(key, ms) end
return lengthen_lease(key, task, ms)

-- Extends a lease. Never shortens it.
--
-- ARG.ms: the duration from now
-- Reply: the lease's expiry (Unix time in ms), or 0 if the run no longer owns the task
-- include base/redis/fields
-- include base/redis/lease
local task = read_fields(KEY.task, 'state', 'fence', 'lease_until', 'released', 'heard_until')
if task.state ~= 'running' or task.fence ~= ARG.fence or task.released then return '0' end
extend_ttl(KEY.task, 2 * ARG.ms)
-- Never move the heartbeat deadline earlier: a node may have requested a longer lease than the regular renewals.
if (tonumber(task.heard_until) or 0) < now_ms + 8 * ARG.ms then record_heartbeat(KEY.task, ARG.ms) end
return lengthen_lease(KEY.task, task, ARG.ms)

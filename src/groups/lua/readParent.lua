-- Checks that a run still owns its task, and keeps the task for it.
--
-- KEYS: the task hash. ARGV: fence, lease ms.
-- Reply: 1, state, first_seen (ms), its group membership ('' for none), the group whose join ends for it ('' for
--   none), who is called back at its end (JSON, see shared/scheduleCallbacks), its successor ('' for none).
--   Or 0 and why: the state, or the outcome that was reported.
-- include redis/fields
-- include redis/lease
local key = KEYS[1]
local task = read_fields(key, 'state', 'fence', 'first_seen', 'group', 'lease_until', 'outcome', 'delegated_to', 'callbacks', 'successor')
-- An execution that stopped at a Wait node may have continued before that is settled.
local state, outcome = task.state, task.outcome ~= 'ended' and task.outcome
if (state ~= 'running' and state ~= 'waiting') or task.fence ~= ARGV[1] or outcome then return {'0', outcome or state or ''} end
if state == 'running' then lengthen_lease(key, task, tonumber(ARGV[2])) end
return {'1', state, task.first_seen or '', task.group or '', task.delegated_to or '', task.callbacks or '{}', task.successor or ''}

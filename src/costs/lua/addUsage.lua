-- Adds an LLM request's usage to a task or group. Adds nothing if the Redis key has since been reused by a different
-- task or group. A replayed task is still the same task, so a request that started before the replay is counted.
--
-- KEYS:
-- - the task hash, or the group's first key
-- - the task's `Keys.costEstimate` (only for `book` and `revoke`)
-- ARGV:
-- - the hash field that identifies the task or group
-- - the prefix that this field's value must have
-- - the attempt's fencing token ('' for a group)
-- - '' for a normal request, `book` to add an estimated cost, or `revoke` to take the estimate back
-- - name and amount of each field to add
-- Reply: {total cost so far, group membership or '', ID of the swarm rooted at this task or ''}, or {} if nothing was
-- added.
-- include redis/fields
-- include costs/usageFields
-- include costs/estimateOnce
local key, identity, prefix, fence, step = KEYS[1], unpack(ARGV)
local work = read_fields(key, identity, 'first_seen', 'earlier', 'group', 'swarm')
if not work[identity] or string.sub(work[identity], 1, #prefix) ~= prefix then return {} end
if fence ~= '' and not work.earlier and tonumber(fence) < 1000 * (tonumber(work.first_seen) or 0) then return {} end
if not may_apply(KEYS[2], step) then return {} end
for k = 5, #ARGV, 2 do add_usage('HINCRBYFLOAT', key, ARGV[k], ARGV[k + 1]) end
return {redis.call('HGET', key, 'used_cost') or '0', work.group or '', work.swarm or ''}

-- Adds the usage of an LLM request to a task or a group, unless the key belongs to other work by now. A replay is the same
-- work, so a request of an attempt before the replay counts.
--
-- KEYS: the hash of a task, or the first key of a group; with a step, `Keys.costEstimate` of the task.
-- ARGV: the field that identifies the work, and the prefix of its value; fence of the attempt ('' for a group); step of
--   `may_apply`; then the name and the amount of each field to add.
-- Reply: the cost of the work so far, its group membership (''), and the swarm whose root it is (''); an empty list
--   when nothing was added.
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

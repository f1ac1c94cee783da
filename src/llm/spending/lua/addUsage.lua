-- Adds an LLM request's usage to a task or group. Adds nothing if the Redis key has since been reused by a different
-- task or group. A replayed task is still the same task, so a request that started before the replay is counted.
--
-- KEY.hash: the task or group.
-- KEY.markers: the task's `Keys.costEstimate` if there is an `ARG.step`, otherwise empty. See `may_apply`.
-- ARG.identity: the hash field that identifies the task or group. Its value must start with `ARG.prefix`.
-- ARG.fence: the attempt's fencing token, or nil for a group.
-- Reply: {total cost so far, group membership or '', ID of the swarm rooted at this task or ''}, or {} if nothing was
-- added.
-- include base/redis/fields
-- include llm/spending/usageFields
-- include llm/spending/estimateOnce
local work = read_fields(KEY.hash, ARG.identity, 'first_seen', 'earlier', 'group', 'swarm')
if not work[ARG.identity] or string.sub(work[ARG.identity], 1, #ARG.prefix) ~= ARG.prefix then return {} end
if ARG.fence and not work.earlier and ARG.fence < 1000 * (tonumber(work.first_seen) or 0) then return {} end
if not may_apply(KEY.markers[1], ARG.step) then return {} end
for _, used in ipairs(ARG.usage) do add_usage('HINCRBYFLOAT', KEY.hash, used.name, used.amount) end
return {redis.call('HGET', KEY.hash, 'used_cost') or '0', work.group or '', work.swarm or ''}

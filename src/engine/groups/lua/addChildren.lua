-- Registers a batch of children in a group that is in the `opening` state.
--
-- ARG.writer: the ID of this registration
-- ARG.children: for each child its index, its `RegisteredChild` (JSON), its message (JSON), and its data if the group
--   keeps that (see `sentData.ts`). A child whose result was taken from an earlier run has a `ChildCompletion` and
--   possibly a result (JSON) instead of a message, and is done from the start.
-- Reply: `opening`, or `lost` if another fan-out has taken the group over or the group has closed
-- include base/redis/fields
-- include engine/groups/marks
local group = read_fields(KEY.group, 'state', 'writer', 'ttl')
if group.state ~= 'opening' or group.writer ~= ARG.writer then return 'lost' end
for _, child in ipairs(ARG.children) do
  redis.call('HSET', KEY.children, child.index, child.registered)
  if child.message then redis.call('HSET', KEY.unpublished, child.index, child.message) end
  if child.data then redis.call('HSET', KEY.results, 'data:' .. child.index, child.data) end
  if child.result then redis.call('HSET', KEY.results, child.index, child.result) end
  if child.completion and redis.call('HSETNX', KEY.completions, child.index, child.completion) == 1 then
    redis.call('HINCRBY', KEY.group, 'done', 1)
    redis.call('HINCRBY', KEY.group, 'taken', 1)
    mark_child(KEY.children, child.index, 'done')
  end
end
for _, key in ipairs({KEY.children, KEY.unpublished, KEY.completions, KEY.results}) do redis.call('PEXPIRE', key, group.ttl) end
return 'opening'

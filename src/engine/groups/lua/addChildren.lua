-- Registers a batch of children in a group that is in the `opening` state.
--
-- ARG.writer: the ID of this registration
-- ARG.children: for each child its index, its `RegisteredChild` (JSON), its message (JSON), and its data if the group
--   keeps that (see `sentData.ts`)
-- Reply: `opening`, or `lost` if another fan-out has taken the group over or the group has closed
-- include base/redis/fields
local group = read_fields(KEY.group, 'state', 'writer', 'ttl')
if group.state ~= 'opening' or group.writer ~= ARG.writer then return 'lost' end
for _, child in ipairs(ARG.children) do
  redis.call('HSET', KEY.children, child.index, child.registered)
  redis.call('HSET', KEY.unpublished, child.index, child.message)
  if child.data then redis.call('HSET', KEY.results, 'data:' .. child.index, child.data) end
end
for _, key in ipairs({KEY.children, KEY.unpublished, KEY.results}) do redis.call('PEXPIRE', key, group.ttl) end
return 'opening'

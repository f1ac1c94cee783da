-- Completes the registration of a group, after which its children may be published. The results that were taken from
-- an earlier run may close it at once.
--
-- ARG.writer: the ID of this registration
-- Reply: `open`, or `lost` if another fan-out has taken the group over or the group has closed
-- include engine/groups/closeGroup
-- include engine/groups/marks
local group = read_fields(KEY.group, 'state', 'writer', 'total')
if group.state == 'open' and group.writer == ARG.writer then return 'open' end
if group.state ~= 'opening' or group.writer ~= ARG.writer then return 'lost' end
local registered = redis.call('HLEN', KEY.children)
for at = 0, (group.total - 1) / MARKS_PER_FIELD do
  if redis.call('HGET', KEY.children, 'marks:' .. at) then registered = registered - 1 end
end
if registered ~= tonumber(group.total) then return 'lost' end
redis.call('HSET', KEY.group, 'state', 'open')
close_if_decided()
return 'open'

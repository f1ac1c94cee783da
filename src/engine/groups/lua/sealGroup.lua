-- Completes the registration of a group, after which its children may be published.
--
-- ARG.writer: the ID of this registration
-- Reply: `open`, or `lost` if another fan-out has taken the group over or the group has closed
-- include base/redis/fields
local group = read_fields(KEY.group, 'state', 'writer', 'total')
if group.state == 'open' and group.writer == ARG.writer then return 'open' end
if group.state ~= 'opening' or group.writer ~= ARG.writer then return 'lost' end
if redis.call('HLEN', KEY.children) ~= tonumber(group.total) then return 'lost' end
redis.call('HSET', KEY.group, 'state', 'open')
return 'open'

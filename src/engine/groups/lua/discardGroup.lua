-- Deletes a group whose registration has failed. None of its children has been published.
--
-- ARG.writer: the ID of that registration
-- Reply: 1 if the group was deleted, or 0 if it has been opened, closed or taken over
-- include base/redis/fields
local group = read_fields(KEY.group, 'state', 'writer')
if group.state ~= 'opening' or group.writer ~= ARG.writer then return 0 end
redis.call('DEL', unpack(KEYS))
return 1

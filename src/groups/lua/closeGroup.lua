-- Checks a group, and closes it when its deadline has passed.
--
-- KEYS: those of a group. ARGV: fields that the join needs too.
-- Reply: gone (deleted or expired) | joined | wait ms (until its deadline) | closed plan join closed_at (ms since
--   1970) and the values of the fields.
-- include groups/closeGroup
local group = read_fields(base, 'state', 'due', 'joined', 'plan', 'join', 'closed')
if not group.state then return {'gone'} end
if group.state == 'closed' then
  if group.joined == '1' then return {'joined'} end
  return {'closed', group.plan, group.join, group.closed, unpack(redis.call('HMGET', base, unpack(ARGV)))}
end
local left = tonumber(group.due) - now_ms
if left > 0 then return {'wait', int(left)} end
return {'closed', group.plan, close('deadline'), int(now_ms), unpack(redis.call('HMGET', base, unpack(ARGV)))}

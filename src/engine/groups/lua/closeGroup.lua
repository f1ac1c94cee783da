-- Returns the status of a group, and closes the group if its deadline has passed.
--
-- ARG.fields: the hash fields to return for a closed group
-- Reply, one of:
--   - `gone`: the group was deleted or has expired
--   - `joined`: the join has already been delivered
--   - `wait`, ms until the deadline
--   - `closed`, the values of the requested fields
-- include engine/groups/closeGroup
-- include engine/groups/drain
local group = read_fields(KEY.group, 'state', 'due', 'joined', 'queue_id', 'waiting')
if not group.state then return {'gone'} end
if group.state ~= 'closed' then
  local left = tonumber(group.due) - now_ms
  if left > 0 then return {'wait', left} end
  close('deadline')
  -- The execution has failed while it sent the children, so it will not collect them.
  local is_unsent = group.state == 'opening' or redis.call('HLEN', KEY.unpublished) > 0
  if is_unsent and not group.waiting and string.find(group.queue_id, '^installation|') then drain() end
elseif group.joined == '1' then
  return {'joined'}
end
return {'closed', redis.call('HMGET', KEY.group, unpack(ARG.fields))}

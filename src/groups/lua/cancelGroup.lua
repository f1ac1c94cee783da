-- From now on no child of the group starts. A group that is still open is closed, and its open children count as canceled.
--
-- KEYS: those of a group. ARGV: 1 when whoever started the group was stopped too (else 0).
-- Reply: an empty list when the group does not exist. Otherwise 1 when this call closed it (else 0); its number of children;
--   its writer; the id of the queue of its join; the state of the join: due, sent or ended.
-- include groups/closeGroup
local TOMBSTONE_MS = 3600000
local group = read_fields(base, 'state', 'total', 'writer', 'queue_id', 'joined', 'join_ended')
if not group.state then
  -- Its task may be about to register it.
  if ARGV[1] == '1' then
    redis.call('HSET', base, 'abandoned', '1')
    redis.call('PEXPIRE', base, TOMBSTONE_MS)
  end
  return {}
end
redis.call('HSET', base, 'stop', '1')
if ARGV[1] == '1' then redis.call('HSET', base, 'abandoned', '1') end
if group.state ~= 'closed' then close('canceled') end
local join = group.join_ended and 'ended' or group.joined == '1' and 'sent' or 'due'
return {group.state == 'closed' and '0' or '1', group.total, group.writer, group.queue_id, join}

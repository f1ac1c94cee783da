-- `close(closed_by)` closes the group and freezes its counts in `join`. Children that end later do not change them, so
-- every process builds the same join message. The script must declare `GROUP_KEYS`.
--
-- src/base/redis/groupRecord.ts describes the fields of the group hash.
-- include base/redis/clock
-- include base/redis/fields
local function close(closed_by)
  local group = read_fields(KEY.group, 'total', 'done', 'dead_lettered', 'canceled', 'unpublished', 'failures', 'state')
  local waiting = closed_by == 'deadline' and redis.call('HLEN', KEY.unpublished) or 0
  -- A group that is still `opening` has not finished registering its children, so none has been published.
  if group.state == 'opening' then waiting = tonumber(group.total) end
  local open = tonumber(group.total) - redis.call('HLEN', KEY.completions) - waiting
  if closed_by == 'canceled' then
    group.canceled, open = int(tonumber(group.canceled) + open), 0
    redis.call('HSET', KEY.group, 'canceled', group.canceled, 'canceled_at', int(now_ms))
  end
  local join = string.format(
    '{"closed_by":"%s","total":%s,"done":%s,"dead_lettered":%s,"canceled":%s,"unpublished":%s,"open":%s,"failures":[%s]}',
    closed_by, group.total, group.done, group.dead_lettered, group.canceled, int(tonumber(group.unpublished) + waiting), int(open), group.failures)
  redis.call('HSET', KEY.group, 'state', 'closed', 'closed', int(now_ms), 'join', join)
end

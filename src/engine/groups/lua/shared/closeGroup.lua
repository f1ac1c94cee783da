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
  local unfinished = tonumber(group.total) - redis.call('HLEN', KEY.completions)
  if group.state == 'opening' then waiting = unfinished end
  local open = unfinished - waiting
  if closed_by == 'canceled' then
    group.canceled, open = int(tonumber(group.canceled) + open), 0
    redis.call('HSET', KEY.group, 'canceled', group.canceled, 'canceled_at', int(now_ms))
  end
  local join = string.format(
    '{"closed_by":"%s","total":%s,"done":%s,"dead_lettered":%s,"canceled":%s,"unpublished":%s,"open":%s,"failures":[%s]}',
    closed_by, group.total, group.done, group.dead_lettered, group.canceled, int(tonumber(group.unpublished) + waiting), int(open), group.failures)
  redis.call('HSET', KEY.group, 'state', 'closed', 'closed', int(now_ms), 'join', join)
end

-- Closes an open group if all its children have ended, or if its minimum number of successes is reached or out of
-- reach. Returns whether it did.
local function close_if_decided()
  local group = read_fields(KEY.group, 'total', 'done', 'min_done')
  local open, done, min_done = tonumber(group.total) - redis.call('HLEN', KEY.completions), tonumber(group.done), tonumber(group.min_done)
  local closed_by
  if min_done then
    closed_by = done >= min_done and 'enough' or (done + open < min_done and 'hopeless')
  else
    closed_by = open <= 0 and 'all'
  end
  if closed_by then close(closed_by) end
  return closed_by
end

-- For scripts of a group. Its keys are five hashes: the group itself; `children` (what is known of each, JSON, by
-- index); `unpublished` (messages that are not published yet); `completions` (how each child ended, JSON, with `!` in
-- front when it was late); `results`.
--
-- Fields of a group: state (opening, open, closed), writer (the fan-out that registers it), total, plan (of its join,
-- JSON), due (deadline, ms), ttl (ms), remember_ms (after the end of its join), queue_id (of its join), min_done
-- (successes that are enough, '' for all), stop (1: the other children are stopped then), done, dead_lettered,
-- canceled, unpublished, late (children that ended so), failures (the first 20, JSON), failure_count, closed (ms), join
-- (what the join receives, JSON), joined (1: the join is in its queue), sent (since when, ms), join_ended (ms), waiting (the execution that
-- continues instead of a join, JSON), canceled_at (ms, if a cancel closed it), abandoned (1: whoever started it was
-- stopped), lineage (see costs/swarms.ts). `children` also has `tasks:<index>` (see admitChild) and `usage:<index>` (see
-- costs/addNestedUsage). has_payloads is 1 when results of its children are stored as payloads.
-- Only for the dashboard: about (see description.ts), late_at (ms, the last late end), join_dead (1: its join was
-- dead-lettered), and `marks:<n>` in `children` (see shared/marks).
--
-- `close(closed_by)` makes the join due, with the counts of this moment. Later ends change neither, so that every
-- process sends the same join.
-- include redis/clock
-- include redis/fields
local base, children, unpublished, completions, results = KEYS[1], KEYS[2], KEYS[3], KEYS[4], KEYS[5]

local function close(closed_by)
  local group = read_fields(base, 'total', 'done', 'dead_lettered', 'canceled', 'unpublished', 'failures', 'state')
  local waiting = closed_by == 'deadline' and redis.call('HLEN', unpublished) or 0
  -- A registration that was interrupted has published nothing.
  if group.state == 'opening' then waiting = tonumber(group.total) end
  local open = tonumber(group.total) - redis.call('HLEN', completions) - waiting
  if closed_by == 'canceled' then
    group.canceled, open = int(tonumber(group.canceled) + open), 0
    redis.call('HSET', base, 'canceled', group.canceled, 'canceled_at', int(now_ms))
  end
  local join = string.format(
    '{"closed_by":"%s","total":%s,"done":%s,"dead_lettered":%s,"canceled":%s,"unpublished":%s,"open":%s,"failures":[%s]}',
    closed_by, group.total, group.done, group.dead_lettered, group.canceled, int(tonumber(group.unpublished) + waiting), int(open), group.failures)
  redis.call('HSET', base, 'state', 'closed', 'closed', int(now_ms), 'join', join)
  return join
end

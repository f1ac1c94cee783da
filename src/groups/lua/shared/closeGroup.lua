-- A group tracks the child tasks of one fan-out. The join is the task that receives their results.
--
-- The group scripts take five hashes as KEYS. The last four are keyed by child index:
--   1. `base`: the group itself
--   2. `children`: each `RegisteredChild` (JSON). Also `tasks:<index>` (see `admitChild.lua`), `usage:<index>` (see
--      `addNestedUsage.lua`) and `marks:<n>` (see `marks.lua`).
--   3. `unpublished`: the messages that have not been published yet
--   4. `completions`: each `ChildCompletion` (JSON), prefixed with `!` if the child ended after the group had closed
--   5. `results`: the children's results
--
-- Fields of `base`. Timestamps are Unix time in ms, and flags are stored as 1.
--   - state: `opening`, `open` or `closed`
--   - writer: a random ID for the call that created the group. Its first digits are the group's nonce.
--   - origin, place: the requester and call site of the fan-out
--   - total: the number of children
--   - plan, queue_id: the `JoinSpec` (JSON), and the queue that receives the join
--   - due: the deadline
--   - ttl, remember_ms: the initial TTL, and the TTL after the join has ended (ms)
--   - min_done: the number of successes that closes the group ('' to wait for all children)
--   - stop: flag; the remaining children must not start once the group has closed
--   - done, dead_lettered, canceled, unpublished, late: counts of children by how they ended
--   - failures, failure_count: the first 20 failures (JSON) and their number
--   - closed: when the group closed
--   - canceled_at: when the group was cancelled, if it was
--   - join: the `JoinCondition` that the join receives (JSON)
--   - joined: flag; the join was delivered
--   - sent: when the join was delivered
--   - join_ended: when the join task ended
--   - waiting: the execution to resume if there is no join task (JSON)
--   - abandoned: flag; the task or execution that started the group was stopped
--   - lineage: see `costs/swarms.ts`
--   - has_payloads: flag; some results are stored as separate payloads
--   - about, late_at, join_dead: for the dashboard only. The `GroupDescription`, when the last late child ended, and a
--     flag that the join was dead-lettered.
--
-- `close(closed_by)` closes the group and freezes its counts in `join`. Children that end later do not change them, so
-- every process builds the same join message.
-- include redis/clock
-- include redis/fields
local base, children, unpublished, completions, results = KEYS[1], KEYS[2], KEYS[3], KEYS[4], KEYS[5]

local function close(closed_by)
  local group = read_fields(base, 'total', 'done', 'dead_lettered', 'canceled', 'unpublished', 'failures', 'state')
  local waiting = closed_by == 'deadline' and redis.call('HLEN', unpublished) or 0
  -- A group that is still `opening` has not finished registering its children, so none has been published.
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

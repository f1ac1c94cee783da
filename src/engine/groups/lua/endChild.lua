-- Records that a child task has ended. Each child is counted only once. The group closes when all its children have
-- ended. If the group needs a minimum number of successes, it closes once that number is reached or is out of reach.
--
-- While the group is open, a success replaces a dead letter. Every other end is final. If the group has closed, such a
-- success is kept aside as `late:<index>`, in `children` and `results`, for a later run of the list.
--
-- Each group has a random nonce, so that a late child cannot affect a newer group with the same ID.
--
-- ARG.completion: the `ChildCompletion` (JSON)
-- ARG.deadId: the ID of the child's dead letter, if it has one
-- ARG.deadTask: `[queueId, key, deadId]` (JSON). An awaited group keeps it as `dead:<index>` in `children`.
-- ARG.abandonsReplay: count the dead letter only if the child was reopened for it and no replay was confirmed
-- ARG.result: the child's result (JSON; '' for none)
-- Reply:
--   1. `counted`, `already`, `late` (the group had closed) or `unknown` (no such group)
--   2. the ID of the join queue if the join is due and has not been sent, else ''
--   3. the group's TTL (ms)
--   4. 1 if this call has shortened that TTL, else 0
--   5. for how long an awaited group keeps this very result at least (ms), if it waits for memory, else 0
-- include engine/groups/closeGroup
-- include engine/groups/drain
-- include engine/groups/failures
-- include engine/groups/marks
-- include engine/groups/replays
local group = read_fields(KEY.group, 'state', 'queue_id', 'joined', 'writer', 'join_ended', 'canceled_at', 'continuable',
  'waits_for_memory', 'remember_ms')
if not group.state or string.sub(group.writer, 1, #ARG.nonce) ~= ARG.nonce then return {'unknown', ''} end
local is_closed, kept_ms = group.state == 'closed', 0
local is_awaited = string.find(group.queue_id, '^installation|')
local function reply(kind)
  local is_drained = is_closed and expire_if_drained()
  local ttl = redis.call('PTTL', KEY.group)
  return {kind, is_closed and group.joined ~= '1' and group.queue_id or '', ttl, is_drained and 1 or 0, math.min(kept_ms, ttl)}
end

local known = redis.call('HGET', KEY.completions, ARG.index)
if ARG.abandonsReplay then
  if replaying_id() ~= ARG.deadId then return reply('already') end
  redis.call('HDEL', KEY.children, replaying_field)
  if known then return reply('already') end
elseif ARG.deadId and not known and (replaying_id() == ARG.deadId or was_replayed(ARG.deadId)) then
  -- The child was reopened for a replay of this dead letter, so the report is out of date.
  return reply('already')
elseif ARG.ending == 'done' and known and is_dead_lettered(known) then
  -- The child succeeded without being reopened. For example, its execution outlasted the timeout.
  if not is_closed then
    uncount_dead_letter(ARG.index)
  elseif group.continuable and redis.call('HSETNX', KEY.children, 'late:' .. ARG.index, ARG.completion) == 1 and ARG.result ~= '' then
    redis.call('HSET', KEY.results, 'late:' .. ARG.index, ARG.result)
  end
end

-- When a group is cancelled, all its unfinished children are counted as cancelled. Do not count this child again.
local was_counted = group.canceled_at and ARG.ending == 'canceled'
local is_first = redis.call('HSETNX', KEY.completions, ARG.index, (is_closed and not was_counted and '!' or '') .. ARG.completion) == 1
-- A child can report success more than once. Store the new result if there is none yet, or if it has a higher rank than
-- the stored result. A result reported by the workflow ranks highest, an automatically captured result ranks second,
-- and a missing result ranks last (see `records/lua/shared/result.lua`).
--
-- When the result changes, replace the child's entry in `completions` too, because that entry lists the result's
-- payloads.
local RANKS = {missing = 1, automatic = 2}
local function rank_of(text) return RANKS[string.match(text, '"source":"(%a+)"') or ''] or 3 end
local takes_result = is_first
if not is_first and ARG.ending == 'done' then
  local known_result = redis.call('HGET', KEY.results, ARG.index) or ''
  takes_result = string.find(known, '"end":"done"', 1, true) and ARG.result ~= known_result and
    (known_result == '' or rank_of(ARG.completion) > rank_of(known))
  if takes_result then
    redis.call('HSET', KEY.completions, ARG.index, string.match(known, '^!?') .. ARG.completion)
    redis.call('HDEL', KEY.results, ARG.index)
  end
end
if takes_result and ARG.result ~= '' then
  redis.call('HSET', KEY.results, ARG.index, ARG.result)
  if group.waits_for_memory and is_awaited then kept_ms = tonumber(group.remember_ms) end
  local first_field = string.match(ARG.result, '^{"agent_swarm_result":{"(%a+)"')
  if first_field == 'claim' or first_field == 'files' then redis.call('HSET', KEY.group, 'has_payloads', 1) end
end
local ttl = redis.call('PTTL', KEY.group)
redis.call('PEXPIRE', KEY.completions, ttl)
redis.call('PEXPIRE', KEY.results, ttl)
if not is_first then
  -- This child has already ended once, so its message was redelivered, possibly because RabbitMQ was restored from a
  -- backup. A restore could also have lost the group's join task, so clear `joined` to have that task sent again. The
  -- trigger drops any duplicate.
  if is_closed and group.joined == '1' and not group.join_ended then
    redis.call('HDEL', KEY.group, 'joined')
    group.joined = nil
  end
  return reply('already')
end
redis.call('HDEL', KEY.unpublished, ARG.index)
if ARG.deadTask and is_awaited then redis.call('HSET', KEY.children, 'dead:' .. ARG.index, ARG.deadTask) end
-- A replay that the group stopped waiting for keeps the mark of a failure, so that the dashboard lists it as a problem.
local is_too_late = is_closed and ARG.ending == 'done' and redis.call('HGET', KEY.children, replayed_field)
mark_child(KEY.children, ARG.index, is_too_late and 'dead_lettered' or ARG.ending)
if was_counted then return reply('counted') end
if is_closed then
  redis.call('HINCRBY', KEY.group, 'late', 1)
  redis.call('HSET', KEY.group, 'late_at', int(now_ms))
  return reply('late')
end
redis.call('HINCRBY', KEY.group, ARG.ending, 1)
if ARG.ending ~= 'done' then list_failure(ARG.index, ARG.completion) end
is_closed = close_if_decided()
return reply('counted')

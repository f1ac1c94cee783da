-- Adds a segment to a task's journal: see `storage.ts`. A call whose reply was lost can be repeated.
--
-- An attempt that has timed out may still run beside the next one. The first of them to start or finish a write claims
-- the journal, and the other is refused from then on. The journal holds the steps of one attempt, its writer.
--
-- Reply: {verdict, the journal's size in bytes if the segment was stored}
--
-- | verdict | meaning |
-- |---|---|
-- | stored | |
-- | resend | the journal is that of another attempt, or was lost: send all steps |
-- | ignored | nothing was stored this time |
-- | ended | no later attempt can use these steps, but the execution may go on |
-- | superseded | another attempt has claimed the journal or finished the task, so the execution must stop |
-- include base/redis/clock
-- include base/redis/fields
-- include base/redis/fingerprint
-- include engine/tasks/records/notDone
local task = read_fields(KEY.task, 'state', 'fence', 'fingerprint', 'first_seen', 'outcome', 'completed_by', 'not_done', 'steps',
  'dead_id')
-- Redis has lost the record, which the next renewal of the lease restores.
if not task.state then return {'ignored'} end
local is_current = task.fence == ARG.fence
-- A fencing token is a time in microseconds. An older one is from before a replay, or of another task with this key.
local is_former = not is_current and tonumber(ARG.fence) < 1000 * (tonumber(task.first_seen) or 0)
if is_former or is_other_content(task, ARG.fingerprint) or task.state == 'canceled' then return {'ended'} end
-- The nodes after Task: Fail still run, also once the next attempt has started.
if not is_current and is_not_done(task, ARG.fence) then return {'ended'} end
if task.state == 'done' or task.outcome == 'complete' then
  return {(task.completed_by or task.fence) == ARG.fence and 'ended' or 'superseded'}
end

local journal = task.steps and read_fields(KEY.steps, 'writer', 'claim', 'dead_id', 'history', 'replay') or {}
-- An execution that has timed out can make its first write after its dead letter, and a replay must know of that write.
if task.state == 'dead_lettered' and not journal.dead_id then
  if task.outcome or is_not_done(task, ARG.fence) then return {'ended'} end
  if not ARG.claims then return {'ignored'} end
  journal.dead_id = task.dead_id
end
local claimant, claims = string.match(journal.claim or '', '^(%d+) (%d+)$')
if claimant and claimant ~= ARG.fence and journal.claim ~= ARG.seenClaim then return {'superseded'} end
if journal.writer ~= ARG.fence then
  if not is_current and not ARG.claims then return {'ignored'} end
  if not ARG.isWhole then return {'resend'} end
end

local ttl = math.max(KEEP_MS, redis.call('PTTL', KEY.task))
if ARG.isWhole then
  if task.steps then ttl = math.max(ttl, redis.call('PTTL', KEY.steps)) end
  redis.call('DEL', KEY.steps)
  redis.call('HSET', KEY.task, 'steps', KEY.steps)
  for _, name in ipairs(task.state == 'dead_lettered' and {'claim', 'dead_id', 'history', 'replay'} or {'claim'}) do
    if journal[name] then redis.call('HSET', KEY.steps, name, journal[name]) end
  end
end
local count = redis.call('HINCRBY', KEY.steps, 'count', 1)
local fields = {int(count), ARG.segment, 'writer', ARG.fence}
local claim = ARG.claims and ARG.fence .. ' ' .. int((claims or 0) + 1) or nil
for name, value in pairs({claim = claim, gap = ARG.gap, summary = ARG.summary}) do
  fields[#fields + 1] = name
  fields[#fields + 1] = value
end
redis.call('HSET', KEY.steps, unpack(fields))
extend_ttl(KEY.steps, ttl)
return {'stored', redis.call('HINCRBY', KEY.steps, 'bytes', #ARG.segment)}

-- Renews leases, each while no other run has the task. One that has expired is renewed, too.
--
-- KEYS: the task hash of each lease, all with one hash tag.
-- ARGV: lease ms, how long the task is remembered (ms); then four for each key: fence, owner, message id, fingerprint.
-- Reply: three for each key: renewed | idle (renewed, and the execution that it shared has failed) | silent (renewed, and
--   nothing was heard for long of the process that runs its execution) | restored (Redis had lost the task) | lost; an
--   outcome that was reported, or ''; its data, or ''.
-- include redis/fields
-- include redis/fingerprint
-- include redis/lease
local lease_ms, ttl = tonumber(ARGV[1]), tonumber(ARGV[2])
local replies = {}
for i, key in ipairs(KEYS) do
  local at = 2 + (i - 1) * 4
  local fence, fingerprint = ARGV[at + 1], ARGV[at + 4]
  local task = read_fields(key, 'state', 'fence', 'outcome', 'released', 'outcome_data', 'lease_until', 'idle', 'execution',
    'heard_until', 'fingerprint')
  local result, outcome = 'lost', task.outcome or ''
  if not task.state then
    redis.call('HSET', key, 'state', 'running', 'fence', fence, 'owner', ARGV[at + 2], 'lease_until', int(now_ms + lease_ms),
      'id', ARGV[at + 3], 'fingerprint', fingerprint, 'attempts', 0, 'crashes', 0, 'first_seen', int(math.floor(fence / 1000)))
    extend_ttl(key, ttl + lease_ms)
    result = 'restored'
  elseif is_other_content(task, fingerprint) then
    -- The end or the outcome of other work says nothing about this task.
    outcome = ''
  elseif task.state == 'running' and task.fence == fence and not task.released then
    lengthen_lease(key, task, lease_ms)
    extend_ttl(key, ttl + lease_ms)
    result = 'renewed'
    if task.execution then
      local is_silent = task.heard_until and tonumber(task.heard_until) < now_ms
      result = task.idle and 'idle' or is_silent and 'silent' or result
    end
  elseif task.state == 'done' or task.state == 'canceled' then
    set_fingerprint(key, task, fingerprint)
    outcome = task.state == 'done' and 'complete' or 'cancel'
  end
  replies[#replies + 1] = result
  replies[#replies + 1] = outcome
  replies[#replies + 1] = task.outcome_data or ''
end
return replies

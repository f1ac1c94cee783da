-- Begins, tests or ends the holds of a queue. queueHolds.ts describes a hold's life.
--
-- KEY.holds, KEY.quotas: hashes with a field per scope, for budgets and for daily quotas. The value is JSON:
--   - `since`, `ends`: when the hold began, and when its period ends (Unix time in ms)
--   - `fence`: the fencing token of the latest rejected attempt, as text
--   - `spent`: the `HoldCause`, as JSON text
--   - `quota`: set in KEY.quotas
--   - `late`: the hold outlasts the deadline of a task
--   - `trial`, `passes`: the ID of the running trial, and when it counts as passed
-- KEY.controls: see controlQueue.lua
-- ARG.scopes: '' for the queue, or a tenant
-- Reply: for each scope, `<ends> <scope>` with 0 if there is no hold. Each change is also published in that form.
--   Before these: `new` (the hold or its `late` mark), `lasts` (beyond ARG.ends, and no trial is due), `granted` (the
--   caller's task may start) or ''.
-- include base/redis/clock
local requested = tonumber(redis.call('HGET', KEY.controls, 'trial')) or 0
local holds, verdict = {}, ''

local function state_of(scope) return int(holds[scope] and holds[scope].ends or 0) .. ' ' .. scope end
local function key_of(hold) return hold.quota and KEY.quotas or KEY.holds end
local function save(scope) redis.call('HSET', key_of(holds[scope]), scope, cjson.encode(holds[scope])) end
local function replace(scope, hold)
  holds[scope] = hold
  redis.call('HDEL', KEY.holds, scope)
  redis.call('HDEL', KEY.quotas, scope)
  if hold then save(scope) end
  redis.call('PUBLISH', KEY.holds, state_of(scope))
end
-- A rejection says nothing about a new period, or about a limit that was raised after its attempt began.
local function is_outdated(hold) return hold.ends <= now_ms or tonumber(hold.fence) < requested end

local may_start = ARG.action == 'claim_trial'
for _, scope in ipairs(ARG.scopes) do
  local json = redis.call('HGET', KEY.holds, scope) or redis.call('HGET', KEY.quotas, scope)
  holds[scope] = json and cjson.decode(json) or nil
  if json and (holds[scope].passes or holds[scope].ends + KEEP_MS) <= now_ms then replace(scope, nil) end
  local hold = holds[scope]
  local is_own = hold and ARG.trial and hold.trial == ARG.trial
  if ARG.action == 'hold' then
    local new = {since = now_ms, ends = ARG.ends, fence = ARG.fence, spent = ARG.spent, quota = ARG.isQuota or nil}
    local continues = hold and hold.quota == new.quota
    if continues then new.since, new.late = hold.since, hold.late end
    if not hold or not is_outdated(new) then
      replace(scope, new)
      if not continues then verdict = 'new' end
    end
    extend_ttl(key_of(new), math.max(0, ARG.ends - now_ms) + KEEP_MS)
  elseif ARG.action == 'mark_late' and hold and not hold.late then
    hold.late, verdict = true, 'new'
    save(scope)
  elseif ARG.action == 'check' and hold and not is_outdated(hold) and hold.ends > (ARG.ends or 0) then
    verdict = 'lasts'
  elseif ARG.action == 'pass_trial' and is_own then
    replace(scope, nil)
  elseif ARG.action == 'abandon_trial' and is_own then
    hold.trial, hold.passes = nil, nil
    save(scope)
  elseif hold and not is_own and (hold.trial or not is_outdated(hold)) then
    may_start = false
  end
end

local reply = {may_start and 'granted' or verdict}
for k, scope in ipairs(ARG.scopes) do
  if may_start and holds[scope] then
    holds[scope].trial, holds[scope].passes = ARG.trial, now_ms + TRIAL_MS
    save(scope)
  end
  reply[k + 1] = state_of(scope)
end
return reply

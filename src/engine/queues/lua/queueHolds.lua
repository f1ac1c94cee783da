-- Begins, tests or ends the budget holds of a queue. queueHolds.ts describes a hold's life.
--
-- KEY.holds: a hash with a field per scope. Its value is JSON:
--   - `since`, `ends`: when the hold began, and when the budget's period ends (Unix time in ms)
--   - `fence`: the fencing token of the latest rejected attempt, as text
--   - `spent`: the `SpentBudget`, as JSON text
--   - `trial`, `passes`: the ID of the running trial, and when it counts as passed
-- KEY.controls: see controlQueue.lua
-- ARG.scopes: '' for the queue, or a tenant
-- Reply: for each scope, `<ends> <scope>` with 0 if there is no hold. Each change is also published in that form.
--   Before these: `begun`, `granted` (the caller's task may start) or ''.
-- include base/redis/clock
local requested = tonumber(redis.call('HGET', KEY.controls, 'trial')) or 0
local holds, verdict = {}, ''

local function state_of(scope) return int(holds[scope] and holds[scope].ends or 0) .. ' ' .. scope end
local function save(scope) redis.call('HSET', KEY.holds, scope, cjson.encode(holds[scope])) end
local function replace(scope, hold)
  holds[scope] = hold
  if hold then save(scope) else redis.call('HDEL', KEY.holds, scope) end
  redis.call('PUBLISH', KEY.holds, state_of(scope))
end
-- A rejection says nothing about a new period, or about a limit that was raised after its attempt began.
local function is_outdated(hold) return hold.ends <= now_ms or tonumber(hold.fence) < requested end

local may_start = ARG.action == 'claim_trial'
for _, scope in ipairs(ARG.scopes) do
  local json = redis.call('HGET', KEY.holds, scope)
  holds[scope] = json and cjson.decode(json) or nil
  if json and (holds[scope].passes or holds[scope].ends + KEEP_MS) <= now_ms then replace(scope, nil) end
  local hold = holds[scope]
  local is_own = hold and ARG.trial and hold.trial == ARG.trial
  if ARG.action == 'hold' then
    local new = {since = hold and hold.since or now_ms, ends = ARG.ends, fence = ARG.fence, spent = ARG.spent}
    if not hold or not is_outdated(new) then replace(scope, new) end
    if not hold then verdict = 'begun' end
    extend_ttl(KEY.holds, math.max(0, ARG.ends - now_ms) + KEEP_MS)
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

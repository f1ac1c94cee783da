-- Moves each task to the list for its current state. It changes no task record, so any process may run it at any time.
-- All keys must have the same hash tag. The key of each state's list is named after the state.
--
-- Reply: the number of stale entries removed
-- include engine/tasks/lists/inputs
local STATES = {'running', 'waiting', 'done', 'canceled', 'retrying'}
local has_inputs, now = redis.call('EXISTS', KEY.inputOrder) == 1, int(now_ms)
local states, times, tenants, ttls = {}, {}, {}, {}

for i, hash in ipairs(KEY.tasks) do
  local state, ended, tenant, retry_id = unpack(redis.call('HMGET', hash, 'state', 'ended', 'tenant', 'retry_id'))
  if has_inputs then redis.call('ZADD', KEY.inputOrder, 'XX', input_expiry(state, ended), ARG.taskKeys[i]) end
  -- A task whose lease was released is back in RabbitMQ, so it belongs in no list.
  if state == 'running' and redis.call('HGET', hash, 'released') then state = false end
  if retry_id and ended then redis.call('ZREM', KEY.retriesById, retry_id) end
  if state == 'canceled' then
    -- Leave two kinds of record out of the `canceled` list:
    -- - a key that was canceled before any message arrived (no fingerprint)
    -- - a chat task that was canceled only to restart with newer messages (`withdrawn`)
    local fingerprint, withdrawn = unpack(redis.call('HMGET', hash, 'fingerprint', 'withdrawn'))
    state = fingerprint and not withdrawn and state
  end
  if state and (state ~= 'done' or not ttls.done) then ttls[state] = math.max(ttls[state] or 0, redis.call('PTTL', hash)) end
  if tenant then tenants[tenant] = true end
  states[i], times[i] = state, ended or now
end

local removed = 0
for _, state in ipairs(STATES) do
  local list, entries, others, is_used = KEY[state], {}, {}, redis.call('EXISTS', KEY[state]) == 1
  for i = 1, (is_used or ttls[state]) and #KEY.tasks or 0 do
    if states[i] == state then
      local last = #entries
      entries[last + 1], entries[last + 2] = times[i], ARG.taskKeys[i]
    else
      others[#others + 1] = ARG.taskKeys[i]
    end
  end
  if #others > 0 then removed = removed + redis.call('ZREM', list, unpack(others)) end
  -- Never add to the `retrying` list here: `scheduleRetry.lua` does that.
  if #entries > 0 and state ~= 'retrying' then
    -- NX for the running and waiting lists, so that a task keeps the time at which it first entered the list.
    redis.call('ZADD', list, (state == 'running' or state == 'waiting') and 'NX' or 'CH', unpack(entries))
    redis.call('ZREMRANGEBYRANK', list, 0, -1 - ARG.maxLength)
    extend_ttl(list, ttls[state] + 60000)
  end
end

if next(tenants) then
  for tenant in pairs(tenants) do redis.call('ZADD', KEY.tenants, now, tenant) end
  redis.call('ZREMRANGEBYRANK', KEY.tenants, 0, -1 - ARG.maxTenants)
  redis.call('ZREMRANGEBYSCORE', KEY.tenants, '-inf', int(now_ms - UNFINISHED_MS))
  extend_ttl(KEY.tenants, UNFINISHED_MS)
end
if has_inputs then trim_inputs(KEY.inputs, KEY.inputOrder) end
return removed

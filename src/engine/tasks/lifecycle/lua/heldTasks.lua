-- Adds, renews or removes held tasks. heldTasks.ts says why they are recorded.
--
-- KEY.tasks: for each change, the task's keys. `marker` is `Keys.tenantWait`.
-- ARG.changes: `ttlMs` is the minimum TTL of everything that the task needs.
-- Reply: nil
-- include base/redis/clock
for k, change in ipairs(ARG.changes) do
  local keys = KEY.tasks[k]
  if change.action == 'remove' then
    if redis.call('ZREM', KEY.held, change.member) == 1 then redis.call('DEL', keys.marker) end
  elseif change.action == 'add' or redis.call('ZSCORE', KEY.held, change.member) then
    redis.call('ZADD', KEY.held, 'NX', int(now_ms), change.member)
    redis.call('SET', keys.marker, change.owner, 'PX', int(change.ttlMs))
    local kept = {KEY.held, KEY.cancellations, KEY.expiries, keys.record, keys.place, keys.responses, keys.steps}
    for _, key in ipairs(kept) do extend_ttl(key, change.ttlMs) end
  end
end

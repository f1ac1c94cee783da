-- Acquires, renews and releases tenant permits. A task needs a permit to run. Permits enforce two limits per tenant,
-- across all processes: how many tasks run at once, and how many tasks start in a time window.
--
-- Each request for a permit has a unique holder ID and a rank. If several processes wait, the lowest rank goes first.
--
-- A task with a permit may still have to wait for a rate limit. Its score in `starts` stays in the future until it
-- starts, so that it is counted in the right window.
--
-- KEY.operations: the keys of each operation, all with the same hash tag: `Keys.tenant`, and `Keys.tenantWait` as
--   `marker`.
-- ARG.operations: applied in order. See `Operation` in tenantPermits.ts.
-- ARG.atOnce, ARG.perWindow: the two limits (0 for unlimited).
-- ARG.leaseMs: the TTL of a permit.
-- ARG.channel: notifies waiting processes.
-- Reply: one number per operation, normally 0. A denied `acquire` returns the ms until it can succeed, or -1 if
-- unknown.
-- include base/redis/clock
-- A process that is waiting for a permit must keep polling. If a poll is late by more than this many ms, the process
-- loses its place in line.
local PATIENCE_MS = 3000

local function is_full(op) return ARG.atOnce > 0 and redis.call('ZCARD', op.permits) >= ARG.atOnce end

local function wait_ms(op)
  if is_full(op) then return -1 end
  if ARG.perWindow == 0 then return 0 end
  redis.call('ZREMRANGEBYSCORE', op.starts, '-inf', int(now_ms - ARG.windowMs))
  local surplus = redis.call('ZCARD', op.starts) - ARG.perWindow
  if surplus < 0 then return 0 end
  local start = tonumber(redis.call('ZRANGE', op.starts, surplus, surplus, 'WITHSCORES')[2])
  return start > now_ms and -1 or start + ARG.windowMs - now_ms
end

-- Returns whether other processes are waiting for this tenant, and whether any of them ranks ahead of this request.
local function other_waiters(op)
  local is_any, is_first = false, false
  local all = redis.call('HGETALL', op.waiting)
  for k = 1, #all, 2 do
    local rank, counts_until = string.match(all[k + 1], '^(%S+) (%S+)$')
    if all[k] ~= ARG.process and tonumber(counts_until) > now_ms then
      is_any = true
      is_first = is_first or tonumber(rank) < tonumber(op.rank)
    end
  end
  return is_any, is_first
end

local function record_start(op, start)
  if ARG.perWindow == 0 or start == 'recorded' then return end
  redis.call('ZADD', op.starts, int(start == 'now' and now_ms or now_ms + ARG.leaseMs), op.holder)
  extend_ttl(op.starts, ARG.windowMs + ARG.leaseMs)
end

local function hold(op, start)
  redis.call('ZADD', op.permits, int(now_ms + ARG.leaseMs), op.holder)
  extend_ttl(op.permits, ARG.leaseMs)
  record_start(op, start)
end

local operations = {}

function operations.acquire(op)
  redis.call('ZREMRANGEBYSCORE', op.permits, '-inf', int(now_ms))
  -- If the holder already has the permit, this call is a retry after a lost reply.
  if redis.call('ZSCORE', op.permits, op.holder) then return hold(op, 'pending') end
  local ms, is_any, is_first = wait_ms(op), other_waiters(op)
  if ms == 0 and is_first then ms = -1 end
  if ms ~= 0 then
    local patience = math.max(0, ms) + PATIENCE_MS
    redis.call('HSET', op.waiting, ARG.process, op.rank .. ' ' .. int(now_ms + patience))
    extend_ttl(op.waiting, patience)
    return ms
  end
  redis.call('HDEL', op.waiting, ARG.process)
  redis.call('DEL', op.marker)
  hold(op, 'pending')
  if is_any and not is_full(op) then redis.call('PUBLISH', ARG.channel, op.permits) end
end

function operations.renew(op) hold(op, op.start) end

function operations.release(op)
  if op.start == 'pending' then redis.call('ZREM', op.starts, op.holder) else record_start(op, op.start) end
  local may_be_wanted = is_full(op) or redis.call('EXISTS', op.waiting) == 1
  if redis.call('ZREM', op.permits, op.holder) == 1 and may_be_wanted then redis.call('PUBLISH', ARG.channel, op.permits) end
end

function operations.wait(op) redis.call('SET', op.marker, op.owner, 'PX', ARG.markerTtlMs) end

local replies = {}
for i, op in ipairs(ARG.operations) do
  for name, key in pairs(KEY.operations[i]) do op[name] = key end
  replies[i] = int(operations[op.name](op) or 0)
end
return replies

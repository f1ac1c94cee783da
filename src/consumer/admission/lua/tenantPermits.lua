-- Acquires, renews and releases tenant permits. A task needs a permit to run. Permits enforce two limits per tenant,
-- across all processes: how many tasks run at once, and how many tasks start in a time window.
--
-- Each request for a permit has a unique holder ID and a rank. If several processes wait, the lowest rank goes first.
--
-- KEYS: four per operation, all with the same hash tag:
--   1. the tenant's permits (sorted set of holder IDs, scored by expiry in ms; version 1.1 stored task keys)
--   2. the start times of the tenant's tasks (sorted set of holder IDs, scored by time in ms). A task with a permit may
--      still have to wait for a rate limit. Its score stays in the future until it starts, so that it is counted in the
--      right window.
--   3. the first waiting task of each process (hash of `<rank> <expiry in ms>`)
--   4. a marker that is set while the task waits for a permit (string), for status lookups
-- ARGV:
--   1. the maximum number of concurrent tasks (0 for unlimited)
--   2. the maximum number of starts per window (0 for unlimited)
--   3. the window in ms
--   4. the permit's TTL in ms
--   5. the ID of this process
--   6. the pub/sub channel that notifies waiting processes
--   7. and following: name, holder ID and detail of each operation. Operations are applied in order.
--
-- | operation | detail |
-- |---|---|
-- | acquire | the task's rank |
-- | renew, release | whether the task has started: `pending` (not yet), `now` or `recorded` (earlier) |
-- | wait | the marker's TTL in ms |
--
-- Reply: one number per operation, normally 0. A denied `acquire` returns the ms until it can succeed, or -1 if
-- unknown.
-- include redis/clock
local at_once, in_window, window_ms, lease_ms = tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3]), tonumber(ARGV[4])
local process, channel = ARGV[5], ARGV[6]
-- A process that is waiting for a permit must keep polling. If a poll is late by more than this many ms, the process
-- loses its place in line.
local PATIENCE_MS = 3000

local function is_full(op) return at_once > 0 and redis.call('ZCARD', op.permits) >= at_once end

local function wait_ms(op)
  if is_full(op) then return -1 end
  if in_window == 0 then return 0 end
  redis.call('ZREMRANGEBYSCORE', op.starts, '-inf', int(now_ms - window_ms))
  local surplus = redis.call('ZCARD', op.starts) - in_window
  if surplus < 0 then return 0 end
  local start = tonumber(redis.call('ZRANGE', op.starts, surplus, surplus, 'WITHSCORES')[2])
  return start > now_ms and -1 or start + window_ms - now_ms
end

-- Returns whether other processes are waiting for this tenant, and whether any of them ranks ahead of this request.
local function other_waiters(op)
  local is_any, is_first = false, false
  local all = redis.call('HGETALL', op.waiting)
  for k = 1, #all, 2 do
    local rank, counts_until = string.match(all[k + 1], '^(%S+) (%S+)$')
    if all[k] ~= process and tonumber(counts_until) > now_ms then
      is_any = true
      is_first = is_first or tonumber(rank) < tonumber(op.detail)
    end
  end
  return is_any, is_first
end

local function record_start(op, start)
  if in_window == 0 or start == 'recorded' then return end
  redis.call('ZADD', op.starts, int(start == 'now' and now_ms or now_ms + lease_ms), op.holder)
  extend_ttl(op.starts, window_ms + lease_ms)
end

local function hold(op, start)
  redis.call('ZADD', op.permits, int(now_ms + lease_ms), op.holder)
  extend_ttl(op.permits, lease_ms)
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
    redis.call('HSET', op.waiting, process, op.detail .. ' ' .. int(now_ms + patience))
    extend_ttl(op.waiting, patience)
    return ms
  end
  redis.call('HDEL', op.waiting, process)
  redis.call('DEL', op.record)
  hold(op, 'pending')
  if is_any and not is_full(op) then redis.call('PUBLISH', channel, op.permits) end
end

function operations.renew(op) hold(op, op.detail) end

function operations.release(op)
  if op.detail == 'pending' then redis.call('ZREM', op.starts, op.holder) else record_start(op, op.detail) end
  local may_be_wanted = is_full(op) or redis.call('EXISTS', op.waiting) == 1
  if redis.call('ZREM', op.permits, op.holder) == 1 and may_be_wanted then redis.call('PUBLISH', channel, op.permits) end
end

function operations.wait(op) redis.call('SET', op.record, '1', 'PX', op.detail) end

local replies = {}
for i = 1, #KEYS / 4 do
  local key, at = 4 * (i - 1), 6 + 3 * (i - 1)
  replies[i] = int(operations[ARGV[at + 1]]({
    permits = KEYS[key + 1], starts = KEYS[key + 2], waiting = KEYS[key + 3], record = KEYS[key + 4],
    holder = ARGV[at + 2], detail = ARGV[at + 3],
  }) or 0)
end
return replies

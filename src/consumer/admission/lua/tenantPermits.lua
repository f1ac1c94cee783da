-- Grants, renews and releases the permits of tenants: so many at once and so many starts in a window, in all processes
-- together. Among processes with waiting tasks, the one with the lowest rank goes first.
--
-- KEYS: four for each operation, all with one hash tag:
--   the tenant's permits (sorted set: holders by expiry, ms; version 1.1 wrote task keys);
--   its starts (sorted set: holders by time, ms). A task that has its permit but has not started has a time in the future,
--     because it may still wait for a rate limit, and must count in the window in which it really starts;
--   the first waiter of each process (hash: `<rank> <until when that counts, ms>`);
--   the record that the task waits for its tenant (string), for lookups.
-- ARGV: most at once (0: any number); most in the window (0: any number); window ms; lease ms; process; channel on which
--   waiting processes are notified. Then three for each operation, which are applied in order: name, holder, detail.
--
-- | operation | detail |
-- |---|---|
-- | acquire | the task's rank |
-- | renew, release | its start: `pending`, `now`, or `recorded` |
-- | wait | how long the record is kept, ms |
--
-- Reply: for each operation 0; for a refused `acquire` the ms until it can succeed, or -1 if that is unknown.
-- include redis/clock
local at_once, in_window, window_ms, lease_ms = tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3]), tonumber(ARGV[4])
local process, channel = ARGV[5], ARGV[6]
-- How long after its time a process that does not ask again keeps its turn.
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

-- Whether other processes wait, and whether one of them goes first.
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
  -- The call is repeated, because its response was lost.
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

-- Lets tasks of tenants begin: so many at once, and so many in a window of time, in all processes together. Of several
-- processes with waiting tasks the one goes first whose task was sent first.
--
-- KEYS: three for each task, all with one hash tag: tasks of its tenant that run (sorted set: keys by the time when their
--   permits expire, ms), its starts (sorted set: ids by their time, ms), and the first task that waits in each process
--   (hash: when it was sent, and until when that counts, ms).
-- ARGV: most at once (0: any number); most in the window (0: any number); window ms; lease ms; process; channel on which
--   waiting processes are notified; then three for each task: key, id of its start, when it was sent (ms; '' to renew the
--   permit of a running task).
-- Reply: for each 0 when it may begin, ms until it can, or -1 when it must wait for a notification or poll.
-- include redis/clock
local at_once, in_window, window_ms, lease_ms = tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3]), tonumber(ARGV[4])
local process, channel = ARGV[5], ARGV[6]
-- How long after its time a process that does not ask again keeps its turn.
local PATIENCE_MS = 3000

local function renew_permit(running, task)
  redis.call('ZADD', running, int(now_ms + lease_ms), task)
  extend_ttl(running, lease_ms)
end

local function wait_ms(running, starts, task)
  redis.call('ZREMRANGEBYSCORE', running, '-inf', int(now_ms))
  -- It is delivered again, after a crash or while a copy of it runs: the lease decides.
  if redis.call('ZSCORE', running, task) then return 0 end
  if at_once > 0 and redis.call('ZCARD', running) >= at_once then return -1 end
  if in_window == 0 then return 0 end
  redis.call('ZREMRANGEBYSCORE', starts, '-inf', int(now_ms - window_ms))
  local surplus = redis.call('ZCARD', starts) - in_window
  if surplus < 0 then return 0 end
  return redis.call('ZRANGE', starts, surplus, surplus, 'WITHSCORES')[2] + window_ms - now_ms
end

-- Whether other processes wait, and whether one of them goes first.
local function others(waiting, sent)
  local is_any, is_first = false, false
  local all = redis.call('HGETALL', waiting)
  for k = 1, #all, 2 do
    local other, counts_until = string.match(all[k + 1], '^(%S+) (%S+)$')
    if all[k] ~= process and tonumber(counts_until) > now_ms then
      is_any = true
      is_first = is_first or tonumber(other) < tonumber(sent)
    end
  end
  return is_any, is_first
end

local function enter(running, starts, waiting, task, start, sent)
  if sent == '' then
    renew_permit(running, task)
    return '0'
  end
  local ms, is_any, is_first = wait_ms(running, starts, task), others(waiting, sent)
  if ms == 0 and is_first then ms = -1 end
  if ms ~= 0 then
    local patience = math.max(0, ms) + PATIENCE_MS
    redis.call('HSET', waiting, process, sent .. ' ' .. int(now_ms + patience))
    extend_ttl(waiting, patience)
    return int(ms)
  end
  redis.call('HDEL', waiting, process)
  renew_permit(running, task)
  if in_window > 0 then
    redis.call('ZADD', starts, int(now_ms), start)
    extend_ttl(starts, window_ms)
  end
  if is_any and (at_once == 0 or redis.call('ZCARD', running) < at_once) then redis.call('PUBLISH', channel, running) end
  return '0'
end

local replies = {}
for i = 1, #KEYS / 3 do
  local at, key = 6 + 3 * (i - 1), 3 * (i - 1)
  replies[i] = enter(KEYS[key + 1], KEYS[key + 2], KEYS[key + 3], ARGV[at + 1], ARGV[at + 2], ARGV[at + 3])
end
return replies

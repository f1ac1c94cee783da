-- The calls that wait: which is first, how much those before it need, and when to ask again. A call keeps its position
-- while it asks again in time. Otherwise it is deleted when its record expires, so that nothing is reserved for a
-- process that has crashed.
--
-- The first 16 are read, and the others are assumed to need as much. The time when there is room for requests is known
-- to the ms; tokens and calls are released whenever a call ends. So the average time between two grants to waiting
-- calls is measured (`grant_gap`), and each call asks again after half the time that those before it should need: half,
-- so that the wait itself never slows the calls. A thousand that wait for 600 grants a minute ask some 300 times a
-- second together.
local GRACE_MS, MIN_MS, MAX_MS, MAX_READ = 2000, 100, 5000, 16
-- Later than any time in ms until the year 2286. It puts calls whose run has not started behind those whose run has.
local LATER = 10000000000000

-- While nothing waits, this costs one command for the whole script.
local waiting = limits and redis.call('ZCARD', WAITERS) or 0
local function position_of(id, has_started, record)
  local first_requested = record and record.a or now_ms
  local position = {
    rank = 0, first_requested = first_requested, has_started = has_started, score = first_requested + (has_started and 0 or LATER),
    before = {r = 0, i = 0, o = 0, c = 0, calls = 0},
  }
  if waiting == 0 then return position end
  local rank = redis.call('ZRANK', WAITERS, id)
  if not rank or not record or record.b ~= has_started then rank = redis.call('ZCOUNT', WAITERS, '-inf', int(position.score)) end
  if rank == 0 then return position end
  position.rank = rank
  local before = position.before
  for _, other in ipairs(redis.call('ZRANGE', WAITERS, 0, math.min(rank, MAX_READ) - 1)) do
    local needs = other ~= id and load(other)
    if needs then
      before.calls = before.calls + 1
      for _, metric in ipairs({'r', 'i', 'o', 'c'}) do before[metric] = before[metric] + needs[metric] end
    end
  end
  if rank > MAX_READ then
    for metric, n in pairs(before) do before[metric] = math.ceil(n * rank / MAX_READ) end
  end
  return position
end
local function stop_waiting(id)
  if waiting > 0 and redis.call('ZREM', WAITERS, id) == 1 then
    waiting = waiting - 1
    forget(id)
  end
end
local function poll_interval_ms(ms, rank, is_exact)
  local turn_ms = is_exact and ms or math.max(MIN_MS, math.min(state('grant_gap'), 500) * (rank + 1) / 2)
  return math.ceil(math.max(10, math.min(ms, turn_ms, MAX_MS)))
end
local function measure_gap()
  local gap = math.min(now_ms - (tonumber(limiter.granted_at) or now_ms), MAX_MS)
  set_state('grant_gap', string.format('%.3f', state('grant_gap') * 0.9 + gap * 0.1))
  set_state('granted_at', int(now_ms))
end
-- `behind`: calls of the same process that wait for this one.
local function enqueue_waiter(id, position, n, poll_ms, behind)
  waiting = waiting + redis.call('ZADD', WAITERS, int(position.score), id)
  redis.call('PEXPIREAT', WAITERS, int(now_ms + MAX_MS + GRACE_MS + 1000))
  local record = {s = 'waiting', a = position.first_requested, b = position.has_started, r = n.r, i = n.i, o = n.o, c = n.c, q = behind}
  save(id, record, now_ms + poll_ms + GRACE_MS)
end

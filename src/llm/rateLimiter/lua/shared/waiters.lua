-- The queue of requests that wait for a rate limit, shared by all processes. A waiter keeps its position as long as it
-- polls on time. If it stops polling, its record expires, so no capacity is held back for a crashed process.
--
-- Each request must leave enough capacity for the waiters ahead of it. Only the first 16 waiters are read, and the
-- needs of the rest are extrapolated.
--
-- The wait for a requests-per-minute limit is known exactly. The wait for a token or concurrency limit is not, because
-- capacity is freed whenever a request ends. That wait is estimated from `grant_gap`, the average time between grants
-- to waiters. Each waiter polls after half of its estimated wait, so that polling does not reduce throughput. At 600
-- grants per minute, 1,000 waiters poll about 300 times per second in total.
local GRACE_MS, MIN_MS, MAX_MS, MAX_READ = 2000, 100, 5000, 16
-- Added to the wait queue score of an execution's first LLM request, so that executions already under way are served
-- first. The offset exceeds any Unix time in ms until the year 2286.
local LATER = 10000000000000

-- Count the waiters once, so that an empty wait queue costs only one Redis command per script.
local waiting = limits and redis.call('ZCARD', KEY.waiters) or 0
local function position_of(id, has_started, record)
  local first_requested = record and record.a or now_ms
  local position = {
    rank = 0, first_requested = first_requested, has_started = has_started, score = first_requested + (has_started and 0 or LATER),
    before = {r = 0, i = 0, o = 0, c = 0, calls = 0},
  }
  if waiting == 0 then return position end
  local rank = redis.call('ZRANK', KEY.waiters, id)
  if not rank or not record or record.b ~= has_started then rank = redis.call('ZCOUNT', KEY.waiters, '-inf', int(position.score)) end
  if rank == 0 then return position end
  position.rank = rank
  local before = position.before
  for _, other in ipairs(redis.call('ZRANGE', KEY.waiters, 0, math.min(rank, MAX_READ) - 1)) do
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
  if waiting > 0 and redis.call('ZREM', KEY.waiters, id) == 1 then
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
-- Adds or refreshes a waiter. `behind` is the number of requests queued behind it in its own process.
local function enqueue_waiter(id, position, n, poll_ms, behind)
  waiting = waiting + redis.call('ZADD', KEY.waiters, int(position.score), id)
  redis.call('PEXPIREAT', KEY.waiters, int(now_ms + MAX_MS + GRACE_MS + 1000))
  local record = {s = 'waiting', a = position.first_requested, b = position.has_started, r = n.r, i = n.i, o = n.o, c = n.c, q = behind}
  save(id, record, now_ms + poll_ms + GRACE_MS)
end

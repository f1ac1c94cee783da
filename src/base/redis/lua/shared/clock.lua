-- Time helpers:
--   - `now_us`, `now_ms`: the Redis server's time, so that client clocks do not matter.
--   - `int(n)` formats a number without a fraction or exponent.
--   - `next_fence(fence)` returns a fencing token greater than `fence`. Tokens are microsecond timestamps, so none
--     repeats even if Redis loses its data. A double holds them exactly until the year 2255.
--   - `extend_ttl(key, ms)` raises a key's TTL to at least `ms`.
local time = redis.call('TIME')
local now_us = tonumber(time[1]) * 1000000 + tonumber(time[2])
local now_ms = math.floor(now_us / 1000)
-- `int` caches its last result: formatting is slow, and a batch script writes the same timestamp for every task.
local last_number, last_text
local function int(n)
  if n ~= last_number or not n then last_number, last_text = n, string.format('%.0f', n) end
  return last_text
end
local function next_fence(fence) return int(math.max((tonumber(fence) or 0) + 1, now_us)) end
local function extend_ttl(key, ms)
  ms = tonumber(ms)
  if redis.call('PTTL', key) < ms then redis.call('PEXPIRE', key, int(ms)) end
end

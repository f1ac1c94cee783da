-- `now_us` and `now_ms`: the time of the Redis server, so that the clocks of hosts do not matter. `int(n)` writes a
-- number without fraction and exponent. `next_fence(fence)` is higher than the last fence of a task. Fences are
-- microseconds of the same clock, so that a Redis that lost its data does not repeat one. They fit into a double
-- without loss until the year 2255. `extend_ttl(key, ms)` lengthens the life of a key and never shortens it.
local time = redis.call('TIME')
local now_us = tonumber(time[1]) * 1000000 + tonumber(time[2])
local now_ms = math.floor(now_us / 1000)
-- Formatting is slow, and a script for many tasks writes the same time for each.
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

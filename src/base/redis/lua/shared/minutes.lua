-- `count_minute(key, name, n)` increments a per-minute counter for the 24-hour charts (`server/dashboard/minutes.ts`).
-- `key` is the current hour's hash, whose fields are `<Unix time in minutes>:<name>`. Errors are ignored, because a
-- chart must not fail a task or an LLM request.
-- include base/redis/clock
local CHARTED = {done = 1, canceled = 1, retried = 1, dead = 1, granted = 1, ['used:i'] = 1, ['used:o'] = 1, pushed_back = 1}
local function count_minute(key, name, n)
  if not CHARTED[name] then return end
  local field = int(math.floor(now_ms / 60000)) .. ':' .. name
  if redis.pcall('HINCRBY', key, field, int(n)) == tonumber(n) then redis.pcall('PEXPIRE', key, 90000000) end
end

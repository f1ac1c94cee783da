-- `count_minute(name, n)` counts by the minute, for charts of the last day (src/server/dashboard/minutes.ts). The last key of
-- the script is the hash of this hour: `<minute since 1970>:<name>`. Charts must not stop a task or a call, so errors
-- are ignored.
-- include redis/clock
local CHARTED = {done = 1, canceled = 1, retried = 1, dead = 1, granted = 1, ['used:i'] = 1, ['used:o'] = 1, pushed_back = 1}
local function count_minute(name, n)
  if not CHARTED[name] then return end
  local field = int(math.floor(now_ms / 60000)) .. ':' .. name
  if redis.pcall('HINCRBY', KEYS[#KEYS], field, int(n)) == tonumber(n) then redis.pcall('PEXPIRE', KEYS[#KEYS], 90000000) end
end

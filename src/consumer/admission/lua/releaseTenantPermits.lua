-- Releases the tenant permits of tasks, and notifies the processes that wait for one. A task that is still running keeps
-- its permit: the caller had a duplicate of it, or another process has taken it over.
--
-- KEYS: three for each task, all with one hash tag: tasks of its tenant that run, its starts (see acquireTenantPermits), and the
--   task hash.
-- ARGV: most at once (0: any number); channel; then two for each task: key; id of its start when it did not begin, so that
--   it does not count (else '').
-- Reply: 1.
-- include redis/fields
local at_once, channel = tonumber(ARGV[1]), ARGV[2]
for i = 1, #KEYS / 3 do
  local running, starts, hash = KEYS[3 * i - 2], KEYS[3 * i - 1], KEYS[3 * i]
  local key, start = ARGV[2 * i + 1], ARGV[2 * i + 2]
  if start ~= '' then redis.call('ZREM', starts, start) end
  local task = read_fields(hash, 'state', 'released')
  if task.state ~= 'running' or task.released then
    local was_full = at_once > 0 and redis.call('ZCARD', running) >= at_once
    if redis.call('ZREM', running, key) == 1 and was_full then redis.call('PUBLISH', channel, running) end
  end
end
return 1

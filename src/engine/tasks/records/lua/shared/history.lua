-- Writes a task's attempt history, which `records/historyEntries.ts` reads. Requires `base/redis/clock` and
-- `base/redis/fields`.
--
-- `add_to_history(key, entry)` appends a JSON entry. A history that has reached `MAX_HISTORY` bytes is cleared first,
-- because the latest entries are the most useful.
--
-- `add_note(key, error, counts)` appends an entry with the current time. `counts` is true if an attempt was used up.
--
-- `with_run(key, entry)` copies details of the current run into `entry`, because the next run will overwrite them in
-- the task hash. It adds the starting point, the execution ID if that is missing, and a `run` array with:
-- - the time when the lease was acquired
-- - the time when the last execution began, or 0 if unknown
-- - the task's totals so far: LLM requests, cost and unpriced requests
local MAX_HISTORY = 6000
local function with_run(key, entry)
  local task = read_fields(key, 'execution', 'start', 'first_seen', 'last_started', 'began', 'used_calls', 'used_cost', 'used_unpriced')
  local run = {task.last_started or task.first_seen or 0, task.began or 0, task.used_calls or 0, task.used_cost or 0, task.used_unpriced or 0}
  local lacks_execution = task.execution and not string.find(entry, '"execution":', 1, true)
  local execution = lacks_execution and ',"execution":' .. cjson.encode(task.execution) or ''
  local start = task.start and ',"start":' .. task.start or ''
  return string.sub(entry, 1, -2) .. execution .. start .. ',"run":[' .. table.concat(run, ',') .. ']}'
end
local function add_to_history(key, entry)
  local history = redis.call('HGET', key, 'history')
  if history and #history >= MAX_HISTORY then
    history = '{"at":' .. int(now_ms) .. ',"error":"earlier entries were deleted","counts":false}'
  end
  redis.call('HSET', key, 'history', (history and history .. ',' or '') .. with_run(key, entry))
end
local function add_note(key, error, counts)
  add_to_history(key, '{"at":' .. int(now_ms) .. ',"error":' .. cjson.encode(error) .. ',"counts":' .. tostring(counts) .. '}')
end

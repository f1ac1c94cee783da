-- Needs shared/clock and shared/fields. `add_to_history(key, entry)` appends an entry (JSON) to the history of a task, and
-- `add_note(key, error, counts)` an entry of now; `counts` says whether it used up an attempt. A long history starts again,
-- because the latest entries help most. tasks/historyEntries.ts reads the entries.
--
-- `with_run(key, entry)` adds what the next run will overwrite: the execution, unless the entry has one, and `run`: when
-- the run got its lease, when the last execution began (0: unknown), and the task's requests, cost and unpriced requests so far.
local MAX_HISTORY = 6000
local function with_run(key, entry)
  local task = read_fields(key, 'execution', 'first_seen', 'last_started', 'began', 'used_calls', 'used_cost', 'used_unpriced')
  local run = {task.last_started or task.first_seen or 0, task.began or 0, task.used_calls or 0, task.used_cost or 0, task.used_unpriced or 0}
  local lacks_execution = task.execution and not string.find(entry, '"execution":', 1, true)
  local execution = lacks_execution and ',"execution":' .. cjson.encode(task.execution) or ''
  return string.sub(entry, 1, -2) .. execution .. ',"run":[' .. table.concat(run, ',') .. ']}'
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

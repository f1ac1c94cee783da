-- Needs shared/clock and shared/fields. `add_to_history(key, entry)` appends an entry (JSON) to the history of a task,
-- with the id of its execution if it has none, and `add_note(key, error, counts)` an entry of now; `counts` says whether it used up an
-- attempt. A long history starts again, because the latest entries help most.
local function add_to_history(key, entry)
  local task = read_fields(key, 'history', 'execution')
  local history = task.history
  if task.execution and not string.find(entry, '"execution":', 1, true) then
    entry = string.sub(entry, 1, -2) .. ',"execution":' .. cjson.encode(task.execution) .. '}'
  end
  if history and #history >= 4000 then
    history = '{"at":' .. int(now_ms) .. ',"error":"earlier entries were deleted","counts":false}'
  end
  redis.call('HSET', key, 'history', history and history .. ',' .. entry or entry)
end
local function add_note(key, error, counts)
  add_to_history(key, '{"at":' .. int(now_ms) .. ',"error":' .. cjson.encode(error) .. ',"counts":' .. tostring(counts) .. '}')
end

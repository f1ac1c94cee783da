-- `add_usage(command, key, field, amount)` adds one `Usage` field to a hash, using HINCRBY or HINCRBYFLOAT. Two fields
-- are not simple sums:
--
-- - `list_date` keeps the oldest price list date.
-- - `unmetered` lists the nodes whose cost could not be measured, as a JSON object of node names and reference counts.
--   Each execution that reports a node adds 1, so it can undo its own report without erasing those of other executions.
local MAX_UNMETERED = 20

-- Applies `change` to the stored counts. Returns the new JSON, or nil if no node names remain.
local function add_unmetered(stored, change)
  local counts, size, added = cjson.decode(stored or '{}'), 0, {}
  change = cjson.decode(change)
  for name, amount in pairs(change) do
    if counts[name] then counts[name] = counts[name] + amount elseif amount > 0 then added[#added + 1] = name end
  end
  for name, count in pairs(counts) do
    if count > 0 then size = size + 1 else counts[name] = nil end
  end
  table.sort(added)
  for k = 1, math.min(#added, MAX_UNMETERED - size) do counts[added[k]] = change[added[k]] end
  return next(counts) and cjson.encode(counts)
end

local function add_usage(command, key, field, amount)
  local kind = string.sub(field, -9)
  if kind == 'unmetered' then
    local counts = add_unmetered(redis.call('HGET', key, field), amount)
    return counts and redis.call('HSET', key, field, counts) or redis.call('HDEL', key, field)
  end
  if kind ~= 'list_date' then return redis.call(command, key, field, amount) end
  local date, known = tonumber(amount), tonumber(redis.call('HGET', key, field))
  if date > 0 and date < (known or math.huge) then redis.call('HSET', key, field, amount) end
end

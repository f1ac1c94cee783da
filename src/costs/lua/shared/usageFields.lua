-- `add_usage(command, key, field, amount)` adds one field of `Usage` to a hash, with HINCRBY or HINCRBYFLOAT. Two fields are
-- not sums. Of `list_date` the oldest date stays. `unmetered` is a JSON object that counts, by node name, the executions in
-- which the node ran unmetered, so that one execution can withdraw a name without erasing that of another.
local MAX_UNMETERED = 20

-- Returns nil when no name is left.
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

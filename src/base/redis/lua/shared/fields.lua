-- `read_fields(key, name, ...)` reads hash fields into a table. Missing fields are nil.
local function read_fields(key, ...)
  local values, fields = redis.call('HMGET', key, ...), {}
  for i = 1, #values do
    -- Skip missing fields, because even assigning nil makes Lua grow the table.
    if values[i] then fields[(select(i, ...))] = values[i] end
  end
  return fields
end

-- `read_fields(key, name, ...)` reads fields of a hash into a table. Those that it does not have are nil.
local function read_fields(key, ...)
  local values, fields = redis.call('HMGET', key, ...), {}
  for i = 1, #values do
    -- Assigning nil would make the table grow too.
    if values[i] then fields[(select(i, ...))] = values[i] end
  end
  return fields
end

-- `read_fields(key, name, ...)` reads fields of a hash into a table. Those that it does not have are nil.
local function read_fields(key, ...)
  local values, fields = redis.call('HMGET', key, ...), {}
  for i, name in ipairs({...}) do fields[name] = values[i] or nil end
  return fields
end

-- Loads the hash `KEY.limiter`, whose fields shared/window.lua lists, into the table `limiter`.
-- include base/redis/clock
local limiter = {}
do
  local all = redis.call('HGETALL', KEY.limiter)
  for k = 1, #all, 2 do limiter[all[k]] = all[k + 1] end
end
local function state(field) return tonumber(limiter[field]) or 0 end
local function set_state(field, value)
  limiter[field] = value
  redis.call('HSET', KEY.limiter, field, value)
end
local function clear_state(...)
  for _, field in ipairs({...}) do
    if limiter[field] then redis.call('HDEL', KEY.limiter, field) end
    limiter[field] = nil
  end
end

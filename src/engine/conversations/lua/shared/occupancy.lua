-- Records that an attempt may still be running, by adding its fencing token to the task's `occupied` list. Attempts can
-- overlap: an execution may report a failure and still be running when the retry starts. The list keeps the last 50
-- tokens.
local function occupy(key, fence)
  local fences = redis.call('HGET', key, 'occupied')
  redis.call('HSET', key, 'occupied', fences and string.sub(fences .. ' ' .. fence, -849) or fence)
end

-- Removes an attempt's fencing token from the task's `occupied` list. Returns whether that emptied the list.
local function vacate(key, fence)
  local fences, others = redis.call('HGET', key, 'occupied'), {}
  if not fences then return false end
  for other in string.gmatch(fences, '%d+') do
    if other ~= fence then others[#others + 1] = other end
  end
  if #others == 0 then redis.call('HDEL', key, 'occupied') else redis.call('HSET', key, 'occupied', table.concat(others, ' ')) end
  return #others == 0
end

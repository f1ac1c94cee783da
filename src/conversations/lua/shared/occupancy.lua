-- The field `occupied` of a run lists the fences of the attempts whose executions may still be working. There can be
-- several, because an execution may continue after Task: Fail while its retry runs. The last 50 are kept.
local function occupy(key, fence)
  local fences = redis.call('HGET', key, 'occupied')
  redis.call('HSET', key, 'occupied', fences and string.sub(fences .. ' ' .. fence, -849) or fence)
end

-- Removes a fence. Returns whether it was the last one.
local function vacate(key, fence)
  local fences, others = redis.call('HGET', key, 'occupied'), {}
  if not fences then return false end
  for other in string.gmatch(fences, '%d+') do
    if other ~= fence then others[#others + 1] = other end
  end
  if #others == 0 then redis.call('HDEL', key, 'occupied') else redis.call('HSET', key, 'occupied', table.concat(others, ' ')) end
  return #others == 0
end

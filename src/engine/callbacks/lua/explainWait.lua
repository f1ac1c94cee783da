-- Explains why a task's due callbacks have not been sent yet. Read-only.
--
-- Reply: one reason per recipient, or '' if its callback is not held back.
-- include engine/callbacks/callbackIndex
local permits = read_permits()

local function explain(recipient)
  local path, requests = path_of(recipient), 0
  for _, permit in ipairs(permits) do
    if permit.to == recipient then return '' end
    if permit.path[RECEIVER_LEVEL] == path[RECEIVER_LEVEL] then requests = requests + 1 end
  end
  for _, node in ipairs(path) do
    local health = read_fields(health_of(node), 'held_until', 'reason')
    if health.held_until then
      local seconds = math.ceil((health.held_until - now_ms) / 1000)
      return 'held back' .. (seconds > 0 and ' for ' .. seconds .. ' s' or '') .. ' after another callback failed: ' .. health.reason
    end
  end
  return requests > 0 and 'held back: the receiver has not responded to ' .. requests .. ' earlier callbacks yet' or ''
end

local reasons = {}
for at, recipient in ipairs(ARG.recipients) do reasons[at] = explain(recipient) end
return reasons

-- Gives a Cancel to a message, unless another message has it: see `Cancellation.claimant`. The Cancel is claimed under
-- all of the message's names at once. Otherwise two messages could each claim one name, and both would be dropped.
--
-- Reply: the claimant, or '' if the cancellation is gone
local lists, claimable, claimant = {}, {}, ARG.claimant
for _, field in ipairs(ARG.fields) do
  local list = cjson.decode(redis.call('HGET', KEY.cancellations, field) or '[]')
  for _, cancellation in ipairs(list) do
    if cancellation.at == ARG.at and cancellation.claimant then
      lists[field], claimable[#claimable + 1] = list, cancellation
      if cancellation.claimant ~= '' then claimant = cancellation.claimant end
    end
  end
end
if #claimable == 0 then return '' end
for _, cancellation in ipairs(claimable) do
  if cancellation.claimant == '' then cancellation.claimant = claimant end
end
for field, list in pairs(lists) do redis.call('HSET', KEY.cancellations, field, cjson.encode(list)) end
return claimant

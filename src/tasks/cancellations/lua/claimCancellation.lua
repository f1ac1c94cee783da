-- Gives an unclaimed cancellation to a message: see `Cancellation.claimant`.
--
-- Reply: the claimant, or '' if the cancellation is gone
local all, claimant = cjson.decode(redis.call('HGET', KEY.cancellations, ARG.field) or '[]'), ''
for _, cancellation in ipairs(all) do
  if cancellation.at == ARG.at and cancellation.claimant then
    if cancellation.claimant == '' then cancellation.claimant = ARG.claimant end
    claimant = cancellation.claimant
  end
end
if claimant ~= '' then redis.call('HSET', KEY.cancellations, ARG.field, cjson.encode(all)) end
return claimant

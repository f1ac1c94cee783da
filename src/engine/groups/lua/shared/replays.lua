-- The replays of a child, in two fields of the `children` hash. See `groups/reopen.ts` for the steps.
--
-- - `replaying:<index>`: the ID of the dead letter whose replay may not have been published
-- - `replayed:<index>`: the IDs of the dead letters whose replays were published, one per line, the latest last
local MAX_REPLAYED_BYTES = 2000
local replaying_field, replayed_field = 'replaying:' .. ARG.index, 'replayed:' .. ARG.index

local function replaying_id() return redis.call('HGET', KEY.children, replaying_field) end

local function was_replayed(dead_id)
  return string.find('\n' .. (redis.call('HGET', KEY.children, replayed_field) or ''), '\n' .. dead_id .. '\n', 1, true)
end

local function confirm_replay(dead_id)
  local replayed = (redis.call('HGET', KEY.children, replayed_field) or '') .. dead_id .. '\n'
  redis.call('HSET', KEY.children, replayed_field, string.sub(replayed, -MAX_REPLAYED_BYTES))
  redis.call('HDEL', KEY.children, replaying_field)
end

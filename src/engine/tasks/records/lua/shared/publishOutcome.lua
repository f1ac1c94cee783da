-- `publish_outcome(channel, state, owner, outcome)` notifies the consumer that holds a running task. For a task at a
-- Wait node it notifies all consumers of the queue, since any of them may settle it. `outcome` is a list of four
-- strings: kind, task key, fencing token and data (JSON). The token must be a string, because it has 16 digits and
-- cjson keeps only 14.
local function publish_outcome(channel, state, owner, outcome)
  local consumer = state == 'running' and owner and string.match(owner, '^[^:]+')
  redis.call('PUBLISH', consumer and channel .. ':' .. consumer or channel, cjson.encode(outcome))
end

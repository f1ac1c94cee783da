-- `publish_outcome(channel, state, owner, outcome)` sends an outcome to the consumer that holds a running task. If
-- the task is at a Wait node, every consumer of its queue gets it, since any of them may settle it. The outcome is a
-- list of four texts: kind, task key, fence, data (JSON). The fence is a text, because cjson writes numbers with 14
-- digits and fences have 16.
local function publish_outcome(channel, state, owner, outcome)
  local consumer = state == 'running' and owner and string.match(owner, '^[^:]+')
  redis.call('PUBLISH', consumer and channel .. ':' .. consumer or channel, cjson.encode(outcome))
end

-- Removes limits from a rate limit. Its usage, pause, block and the limits that the provider reports are kept.
--
-- ARG.node, ARG.setup: remove only the limits that this model node set with this setup. If nil, remove all limits.
-- Reply: 1, or 0 if the rate limit does not exist.
-- include llm/rateLimiter/owners
if not limiter.limits then return 0 end
drop(function(entry)
  local node = node_of(entry)
  return not ARG.node or node and node.id == ARG.node and node.setup == ARG.setup
end)
save_entries()
return 1

-- Adds an LLM request's usage to a fan-out group's subtotal for one child task. The subtotal covers the child and its
-- descendants.
--
-- If a descendant made the request, the usage is also added to the group's `swarm_` totals. The child's own requests
-- are not added there, because the group's `used_` totals already include them.
--
-- ARG.index: the child's index.
-- ARG.isNested: whether a descendant of the child made the request.
-- Reply: 1, or 0 if the group has expired or been replaced.
-- include llm/spending/usageFields
local field = 'usage:' .. ARG.index
local writer = redis.call('HGET', KEY.group, 'writer')
if not writer or string.sub(writer, 1, #ARG.nonce) ~= ARG.nonce or redis.call('EXISTS', KEY.children) == 0 then return 0 end
local usage = cjson.decode(redis.call('HGET', KEY.children, field) or '{}')
for _, used in ipairs(ARG.usage) do
  local name, amount = used.name, tonumber(used.amount)
  if ARG.isNested then add_usage('HINCRBYFLOAT', KEY.group, 'swarm_' .. name, used.amount) end
  if name == 'unmetered' then
    usage[name] = add_unmetered(usage[name], used.amount)
  else
    usage[name] = name == 'list_date' and math.min(usage[name] or amount, amount) or (usage[name] or 0) + amount
  end
end
redis.call('HSET', KEY.children, field, cjson.encode(usage))
return 1

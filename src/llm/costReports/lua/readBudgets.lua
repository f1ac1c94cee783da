-- Reads the spend and limit of the given budgets for a day or month.
--
-- KEY.usages: the usage hashes in which to look up workflow names, newest first.
-- Reply: one list per budget, containing:
-- - the budget name
-- - the amount spent and the limit, in billionths of a dollar
-- - 1 if the budget has rejected a request under its current limit, else 0
-- - the workflow's name if the budget is named after a workflow ID, else ''
-- - when the budget's day or month ends (Unix time in ms). '' means that it ends at midnight UTC
local workflows, found = {}, {}
local function workflow_name(id)
  for _, usage in ipairs(KEY.usages) do workflows[id] = workflows[id] or redis.call('HGET', usage, 'workflow\n' .. id .. '\nname') end
  workflows[id] = workflows[id] or ''
  return workflows[id]
end
for k, name in ipairs(ARG.names) do
  local spent, limit = redis.call('ZSCORE', KEY.budgets, name) or '0', redis.call('HGET', KEY.limits, name) or '0'
  local is_refused = redis.call('HGET', KEY.refused, name) == limit
  local workflow = workflow_name(string.match(name, '^[^\n]*'))
  found[k] = {name, spent, limit, is_refused and 1 or 0, workflow, redis.call('HGET', KEY.ends, name) or ''}
end
return found

-- Reads the spend and limit of the given budgets for a day or month.
--
-- KEYS:
-- - the period's `budgets`, `limits`, `refused` and `ends` (`Keys.costs`)
-- - the usage hashes in which to look up workflow names, newest first
-- ARGV: the budget names.
-- Reply: one list per budget, containing:
-- - the budget name
-- - the amount spent and the limit, in billionths of a dollar
-- - 1 if the budget has rejected a request under its current limit, else 0
-- - the workflow's name if the budget is named after a workflow ID, else ''
-- - when the budget's day or month ends (Unix time in ms). '' means that it ends at midnight UTC
local budgets, limits, refused, ends = unpack(KEYS)
local workflows, found = {}, {}
local function workflow_name(id)
  for k = 5, #KEYS do workflows[id] = workflows[id] or redis.call('HGET', KEYS[k], 'workflow\n' .. id .. '\nname') end
  workflows[id] = workflows[id] or ''
  return workflows[id]
end
for k, name in ipairs(ARGV) do
  local spent, limit = redis.call('ZSCORE', budgets, name) or '0', redis.call('HGET', limits, name) or '0'
  local is_refused = redis.call('HGET', refused, name) == limit
  local workflow = workflow_name(string.match(name, '^[^\n]*'))
  found[k] = {name, spent, limit, is_refused and 1 or 0, workflow, redis.call('HGET', ends, name) or ''}
end
return found

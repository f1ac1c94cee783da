-- Ensures that an LLM request whose process appears to have died is charged only once. There are two steps:
--
-- - `book`: any process adds the request's estimated cost.
-- - `revoke`: the original process, if it is alive after all, subtracts the estimate again.
--
-- Steps may repeat and arrive in any order, so the last step is stored at `key`. `may_apply(key, step)` returns whether
-- the caller should apply the step. A normal request has no step, and is always applied.
local ESTIMATE_TTL_MS = 86400000
local function may_apply(key, step)
  if not step then return true end
  local before = redis.call('GET', key)
  if step == 'book' and before then return false end
  redis.call('SET', key, step, 'PX', ESTIMATE_TTL_MS)
  return step == 'book' or before == 'book'
end

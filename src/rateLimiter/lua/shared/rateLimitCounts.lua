-- Counts for the metrics of a rate limit. `count(name, n)` adds, `tenant_name(tenant)` limits the number of tenants
-- that are counted apart, and `write_counts()` writes everything at the end.
--
-- The hash must exist (`openCounts`): while a slot of a Cluster moves, one that a script creates at the target would
-- block the move of the old one (seen: BUSYKEY). Counts that cannot be written are lost, because they must not stop a
-- call.
-- include redis/minutes
local MAX_TENANTS = 100
local COUNTS, counted = KEYS[1] .. ':counts', {}
local function count(name, n) counted[name] = (counted[name] or 0) + (n or 1) end
local function write_counts()
  if redis.pcall('EXISTS', COUNTS) ~= 1 then return end
  for name, n in pairs(counted) do
    if n ~= 0 then
      redis.pcall('HINCRBY', COUNTS, name, int(n))
      count_minute(name, n)
    end
  end
end
local function tenant_name(tenant)
  -- A tenant must not share the name under which the overflow is counted.
  if string.find(tenant, '^%(+others%)+$') then tenant = '(' .. tenant .. ')' end
  local field = 'tenant:' .. tenant .. ':calls'
  if counted[field] or type(redis.pcall('HGET', COUNTS, field)) == 'string' then return tenant end
  local tenants = redis.pcall('HGET', COUNTS, 'tenants')
  if (tonumber(type(tenants) == 'string' and tenants) or 0) + (counted.tenants or 0) >= MAX_TENANTS then return '(others)' end
  count('tenants')
  return tenant
end

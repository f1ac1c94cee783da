-- Collects a rate limit's metrics in a hash. Write errors are ignored, because metrics must not block a request.
--
-- - `count(name, n)` buffers an increment.
-- - `write_counts()` flushes the buffer at the end of the script.
-- - `tenant_name(tenant)` returns the name to count a tenant under. Tenants beyond `MAX_TENANTS` share one name.
--
-- Scripts must not create the hash; `openCounts` in rateLimits.ts does that. While Redis Cluster migrates a slot, a
-- script could run on the new node before the hash has arrived. Creating the hash there would make the migration fail
-- with BUSYKEY.
-- include base/redis/minutes
local MAX_TENANTS = 100
local COUNTS, counted = KEY.limiter .. ':counts', {}
local function count(name, n) counted[name] = (counted[name] or 0) + (n or 1) end
local function write_counts()
  if redis.pcall('EXISTS', COUNTS) ~= 1 then return end
  for name, n in pairs(counted) do
    if n ~= 0 then
      redis.pcall('HINCRBY', COUNTS, name, int(n))
      count_minute(KEY.minutes, name, n)
    end
  end
end
local function tenant_name(tenant)
  -- Escape a tenant literally named "(others)", which is the label for all tenants beyond `MAX_TENANTS`.
  if string.find(tenant, '^%(+others%)+$') then tenant = '(' .. tenant .. ')' end
  local field = 'tenant:' .. tenant .. ':calls'
  if counted[field] or type(redis.pcall('HGET', COUNTS, field)) == 'string' then return tenant end
  local tenants = redis.pcall('HGET', COUNTS, 'tenants')
  if (tonumber(type(tenants) == 'string' and tenants) or 0) + (counted.tenants or 0) >= MAX_TENANTS then return '(others)' end
  count('tenants')
  return tenant
end

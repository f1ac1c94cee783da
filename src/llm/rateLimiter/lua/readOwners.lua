-- Reads who set a rate limit's limits.
--
-- Reply: the field `owners` (see shared/owners.lua), or an empty JSON list.
-- include llm/rateLimiter/owners
return limiter.owners or '[]'

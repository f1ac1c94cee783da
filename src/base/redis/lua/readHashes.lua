-- Reads the same fields from several hashes. Returns JSON, which the client parses much faster than a nested reply.
--
-- KEY.hashes: all with the same hash tag
-- Reply: a JSON array with one object per hash
local hashes = {}
for i, key in ipairs(KEY.hashes) do
  local hash = {}
  for at, value in ipairs(redis.call('HMGET', key, unpack(ARG.fields))) do hash[ARG.fields[at]] = value or nil end
  hashes[i] = hash
end
return cjson.encode(hashes)

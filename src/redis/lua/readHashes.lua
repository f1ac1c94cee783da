-- Reads the same fields of several hashes. One JSON text is parsed much faster than a nested reply.
--
-- KEYS: the hashes, all with one hash tag. ARGV: the field names. Reply: a JSON list of objects.
local hashes = {}
for i, key in ipairs(KEYS) do
  local hash = {}
  for at, value in ipairs(redis.call('HMGET', key, unpack(ARGV))) do hash[ARGV[at]] = value or nil end
  hashes[i] = hash
end
return cjson.encode(hashes)

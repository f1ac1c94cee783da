-- Reads the secrets that sign messages. Stores a new secret if there is none, or if the caller requests a rotation.
--
-- Secrets are stored as base64. A replaced secret is followed by a space and its expiry (Unix time in ms). The field
-- `made` is the creation time of the hash. If it differs from the caller's value, Redis has lost the hash, and the
-- caller's secrets are restored.
--
-- KEYS: `Keys.signingKeys`
-- ARGV:
--   1. ID of a new secret
--   2. the new secret
--   3. the mode:
--      0: store the new secret only if there is no current secret
--      1: replace the current secret with the new secret
--      2: like 1, but all older secrets also expire within ARGV[4] ms
--   4. how long the replaced secret stays valid (ms)
--   5. the value of `made` that the caller last read ('' for none)
--   then the ID and stored value of each secret that the caller knows
-- Reply: the current time (Unix time in ms), `made`, the ID of the current secret, then the ID and stored value of each
-- valid secret
-- include redis/clock
local hash, new_id, new_secret, must_replace, known_made = KEYS[1], ARGV[1], ARGV[2], ARGV[3] ~= '0', ARGV[5]
local limits_all, expiry = ARGV[3] == '2', now_ms + tonumber(ARGV[4])
redis.call('HSETNX', hash, 'made', int(now_ms))
local made = redis.call('HGET', hash, 'made')
if known_made ~= '' and known_made ~= made then
  for i = 6, #ARGV, 2 do redis.call('HSETNX', hash, ARGV[i], ARGV[i + 1]) end
end
local signing_id
local reply = {int(now_ms), made, ''}
local function add(id, secret)
  reply[#reply + 1] = id
  reply[#reply + 1] = secret
end
local all = redis.call('HGETALL', hash)
for i = 1, #all, 2 do
  local id, secret = all[i], all[i + 1]
  local valid_until = tonumber(string.match(secret, ' (%d+)$'))
  if id ~= 'made' and valid_until and valid_until <= now_ms then
    redis.call('HDEL', hash, id)
  elseif id ~= 'made' then
    if (not valid_until and must_replace) or (limits_all and valid_until > expiry) then
      secret = string.match(secret, '^%S+') .. ' ' .. int(expiry)
      redis.call('HSET', hash, id, secret)
    elseif not valid_until then
      signing_id = id
    end
    add(id, secret)
  end
end
if not signing_id then
  signing_id = new_id
  redis.call('HSET', hash, new_id, new_secret)
  add(new_id, new_secret)
end
reply[3] = signing_id
return reply

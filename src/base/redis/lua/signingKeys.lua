-- Reads the secrets that sign messages. Stores a new secret if there is none, or if the caller requests a rotation.
--
-- Secrets are stored as base64. A replaced secret is followed by a space and its expiry (Unix time in ms). The field
-- `made` is the creation time of the hash. If it differs from the caller's value, Redis has lost the hash, and the
-- caller's secrets are restored.
--
-- ARG.mode:
--   - `keep`: store the new secret only if there is no current secret
--   - `rotate`: replace the current secret with the new secret, and keep it valid for `ARG.overlapMs`
--   - `rotate_all`: like `rotate`, but all older secrets also expire within `ARG.overlapMs`
-- ARG.knownMade: the value of `made` that the caller last read
-- ARG.known: the ID and stored value of each secret that the caller knows
-- Reply: the current time (Unix time in ms), `made`, the ID of the current secret, then the ID and stored value of each
-- valid secret
-- include base/redis/clock
local must_replace, limits_all, expiry = ARG.mode ~= 'keep', ARG.mode == 'rotate_all', now_ms + ARG.overlapMs
redis.call('HSETNX', KEY.secrets, 'made', int(now_ms))
local made = redis.call('HGET', KEY.secrets, 'made')
if ARG.knownMade and ARG.knownMade ~= made then
  for _, known in ipairs(ARG.known) do redis.call('HSETNX', KEY.secrets, known.id, known.text) end
end
local signing_id
local reply = {int(now_ms), made, ''}
local function add(id, secret)
  reply[#reply + 1] = id
  reply[#reply + 1] = secret
end
local all = redis.call('HGETALL', KEY.secrets)
for i = 1, #all, 2 do
  local id, secret = all[i], all[i + 1]
  local valid_until = tonumber(string.match(secret, ' (%d+)$'))
  if id ~= 'made' and valid_until and valid_until <= now_ms then
    redis.call('HDEL', KEY.secrets, id)
  elseif id ~= 'made' then
    if (not valid_until and must_replace) or (limits_all and valid_until > expiry) then
      secret = string.match(secret, '^%S+') .. ' ' .. int(expiry)
      redis.call('HSET', KEY.secrets, id, secret)
    elseif not valid_until then
      signing_id = id
    end
    add(id, secret)
  end
end
if not signing_id then
  signing_id = ARG.newId
  redis.call('HSET', KEY.secrets, ARG.newId, ARG.newSecret)
  add(ARG.newId, ARG.newSecret)
end
reply[3] = signing_id
return reply

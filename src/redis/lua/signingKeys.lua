-- Reads the secrets that sign messages. Creates the first one, or a new one on request.
--
-- A secret is stored as base64. When it was replaced, a blank and the time until which it is valid (ms since 1970)
-- follow.
--
-- KEYS: the hash of the secrets.
-- ARGV: id and secret of a new one; 1 to sign with it from now on, 0 to use it only when there is none; how long the
--   secret before it stays valid (ms); `made` as the caller knows it ('' for none); then two for each secret that the
--   caller knows: id, secret as stored. A hash with another `made` has lost them and gets them back.
-- Reply: the time, ms since 1970; `made`, when the hash was created; id of the secret that signs; then two for each
--   valid secret: id, secret as stored.
-- include redis/clock
local hash, new_id, new_secret, must_replace, known_made = KEYS[1], ARGV[1], ARGV[2], ARGV[3] == '1', ARGV[5]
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
    if not valid_until and must_replace then
      secret = secret .. ' ' .. int(now_ms + tonumber(ARGV[4]))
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

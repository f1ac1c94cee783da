-- Notes that one of the users of a payload of files no longer needs it. After the last, shortens the payload's TTL.
-- A user counts once, however often it calls. A payload whose users are not counted keeps its TTL.
--
-- Reply: the payload's installation if no user is left, else ''.
local users = tonumber(redis.call('HGET', KEY.payload, 'users'))
if not users then return '' end
if ARG.unlessTaken and redis.call('HGET', KEY.payload, 'taken:' .. ARG.user) then return '' end
if redis.call('HSETNX', KEY.payload, 'released:' .. ARG.user, 1) == 1 and users > 0 then
  users = redis.call('HINCRBY', KEY.payload, 'users', -1)
end
if users > 0 then return '' end
if redis.call('PTTL', KEY.payload) > GRACE_MS then redis.call('PEXPIRE', KEY.payload, GRACE_MS) end
return redis.call('HGET', KEY.payload, 'installation')

-- Notes that a trigger has accepted a task's message with this payload of files.
--
-- With `revivesForMs`, the caller holds the task's lease, and undoes a release: a second delivery of its message may
-- have been dropped as a duplicate between the lease and this call.
--
-- Reply: 1 if no message of the task had been accepted with this payload before, else 0.
local installation, users = unpack(redis.call('HMGET', KEY.payload, 'installation', 'users'))
if not installation then return 0 end
if ARG.revivesForMs and users then
  local wasReleased = redis.call('HDEL', KEY.payload, 'released:' .. ARG.user) == 1
  if wasReleased or users == '0' then
    redis.call('HINCRBY', KEY.payload, 'users', 1)
    redis.call('PEXPIRE', KEY.payload, ARG.revivesForMs)
  end
end
return redis.call('HSETNX', KEY.payload, 'taken:' .. ARG.user, 1)

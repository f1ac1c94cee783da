-- Tries every command that the scripts and clients use, so that a missing permission fails the credential test rather
-- than the first task. The test key is deleted afterwards, or expires after a second if the script is interrupted.
--
-- ARG.channel: an unused channel
-- Reply: 1, or an error that lists the forbidden commands
local key = KEY.unused
local CALLS = {
  {'TIME'},
  {'HSET', key, 'a', '1'}, {'PEXPIRE', key, 1000}, {'HSETNX', key, 'a', '1'}, {'HINCRBY', key, 'a', 1}, {'HINCRBYFLOAT', key, 'a', 1},
  {'HGET', key, 'a'}, {'HMGET', key, 'a'},
  {'HGETALL', key}, {'HKEYS', key}, {'HLEN', key}, {'HDEL', key, 'b'}, {'EXISTS', key}, {'PTTL', key}, {'PEXPIREAT', key, 1}, {'DEL', key},
  {'SADD', key, 'a'}, {'PEXPIRE', key, 1000}, {'SISMEMBER', key, 'a'}, {'SMEMBERS', key}, {'SRANDMEMBER', key}, {'SREM', key, 'a'}, {'UNLINK', key},
  {'ZADD', key, 1, 'a'}, {'PEXPIRE', key, 1000}, {'ZCARD', key}, {'ZCOUNT', key, 0, 1}, {'ZRANGE', key, 0, 0}, {'ZRANGEBYSCORE', key, 0, 1},
  {'ZRANK', key, 'a'}, {'ZSCORE', key, 'a'}, {'ZREM', key, 'a'}, {'ZINCRBY', key, 1, 'a'}, {'ZREMRANGEBYRANK', key, 0, 0},
  {'ZREMRANGEBYSCORE', key, 0, 1}, {'ZSCAN', key, 0},
  {'SET', key, '1', 'PX', 1000}, {'GET', key}, {'DEL', key},
  {'PUBLISH', ARG.channel, ''},
}
local refused, is_refused, other = {}, {}, nil
for _, call in ipairs(CALLS) do
  local name, reply = call[1], redis.pcall(unpack(call))
  local problem = type(reply) == 'table' and reply.err
  if problem and (problem:find("can't run this command") or problem:find('permissions to run')) then
    if not is_refused[name] then refused[#refused + 1] = name end
    is_refused[name] = true
  elseif problem then
    other = other or reply
  end
end
if other then return other end
if #refused == 0 then return 1 end
return redis.error_reply('NOPERM it may not run ' .. table.concat(refused, ', '))

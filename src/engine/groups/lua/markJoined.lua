-- Records that a group's join task has been published. The group keeps its TTL, because the join may be queued for
-- days.
--
-- Reply: 1, or 0 if the group does not exist
-- include base/redis/clock
if redis.call('EXISTS', KEY.group) == 0 then return 0 end
redis.call('HSET', KEY.group, 'joined', '1', 'sent', int(now_ms))
return 1

-- The join of a group is in its queue. The group stays, because the join may wait for days until it runs.
--
-- KEYS: those of a group. Reply: 1, or 0 when the group does not exist.
-- include redis/clock
if redis.call('EXISTS', KEYS[1]) == 0 then return 0 end
redis.call('HSET', KEYS[1], 'joined', '1', 'sent', int(now_ms))
return 1

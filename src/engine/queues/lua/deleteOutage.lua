-- Deletes a queue's outage record if it still is the one that the caller wrote. Then notifies the queue's other
-- triggers, because the caller may have overwritten the record of a trigger that is still in an outage.
if redis.call('GET', KEY.outage) ~= ARG.record then return end
redis.call('DEL', KEY.outage)
redis.call('PUBLISH', ARG.channel, '')

-- Removes the version of the worker from a task whose attempt keeps steps of another version.
--
-- Reply: 1 if the task had a version, else 0
return redis.call('HDEL', KEY.task, 'worker')

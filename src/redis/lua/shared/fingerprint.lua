-- `is_other_content(task, fingerprint)`: whether the record of a task belongs to other content. Either fingerprint may be
-- abbreviated: a delivery token has only the first digits, and so has a record that was written from one.
--
-- `set_fingerprint(key, task, fingerprint)` gives a record a fingerprint unless it has one. Only two kinds of record have
-- none: that of a Cancel before the first delivery, and a `done` that version 1.1 wrote after Redis had lost the task.
--
-- `is_early_cancel(task)`: whether the task was canceled while it had no record.
--
-- The task needs its field `fingerprint`; for `is_early_cancel`, `state` and `fence`.
local function is_other_content(task, fingerprint)
  local known = task.fingerprint
  if not known or known == fingerprint then return false end
  return string.sub(known, 1, #fingerprint) ~= string.sub(fingerprint, 1, #known)
end
local function set_fingerprint(key, task, fingerprint)
  if task.fingerprint then return end
  redis.call('HSET', key, 'fingerprint', fingerprint)
  task.fingerprint = fingerprint
end
local function is_early_cancel(task) return task.state == 'canceled' and not task.fence end

-- Helpers for a task's fingerprint, the hash of its content.
--
-- `is_other_content(task, fingerprint)` returns whether the task record has a different fingerprint. It compares
-- prefixes, because either value may have come from a delivery token, which holds only the first digits.
--
-- `set_fingerprint(key, task, fingerprint)` stores the fingerprint if the record has none. That happens only if the
-- task was canceled before its first delivery, or if version 1.1 wrote `done` after Redis had lost the task.
-- @compat 1.1.0 data
--
-- `is_early_cancel(task)` returns whether the task was canceled before it had a record.
--
-- The first two functions need `task.fingerprint`. The third needs `task.state` and `task.fence`.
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

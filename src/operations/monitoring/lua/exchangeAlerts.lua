-- Records which alerts are firing. When an alert fires or resolves, the script creates an event. Only one process
-- receives that event, even if several processes detect the change.
--
-- An event is stored as `<deadline> <event>` in the hash field `event:<since>:<status>:<alert ID>`. The receiving
-- process confirms the event by deleting the field. If the process misses the deadline, it is presumed to have crashed,
-- and the event is delivered again. An alert's events are delivered one at a time, oldest first. An event has deadline
-- 0 until its turn comes.
--
-- The script writes to the hash on every call, so that it fails if Redis is read-only.
--
-- Two n8n installations that share a Redis may have monitors with the same ID. The first installation claims
-- `KEY.shared`, which is also the key that version 1.0 uses. Every other installation uses its `KEY.own`.
-- @compat 1.0.0 data
--
-- ARG.confirmMs: the confirmation timeout.
-- ARG.notes: the state that rules keep between checks.
-- ARG.changes: see `AlertChange`. `event` is JSON, and `field` holds the start of the alert while it is firing.
--
-- Reply:
-- - firing alerts, as a flat list of alert ID and start
-- - notes, as a flat list of alert ID and text
-- - events to emit, as a flat list of field and event
-- - creation time of the hash (Unix time in microseconds), which changes if Redis loses the hash
-- - key of the hash
-- include base/redis/clock
local hash = KEY.own
if redis.call('EXISTS', hash) == 0 then
  redis.call('HSETNX', KEY.shared, 'of', ARG.installation)
  if redis.call('HGET', KEY.shared, 'of') == ARG.installation then hash = KEY.shared end
end
local before = redis.call('HGETALL', hash)
redis.call('HSET', hash, 'checked', int(now_ms))
redis.call('HSETNX', hash, 'made', int(now_us))
for _, note in ipairs(ARG.notes) do redis.call('HSET', hash, 'note:' .. note.id, note.text) end

local events = {}
local function deliver_event(field, event)
  redis.call('HSET', hash, field, int(now_ms + ARG.confirmMs) .. ' ' .. event)
  events[#events + 1] = field
  events[#events + 1] = event
end

-- For each alert, find the oldest event that no process has confirmed yet.
local oldest = {}
for i = 1, #before, 2 do
  local since, status, alert = string.match(before[i], '^event:(%d+):(%a+):(.*)$')
  if alert then
    local order = tonumber(since) + (status == 'firing' and 0 or 0.5)
    if not oldest[alert] or order < oldest[alert].order then
      oldest[alert] = {order = order, field = before[i], value = before[i + 1]}
    end
  end
end
for _, each in pairs(oldest) do
  local deadline, event = string.match(each.value, '^(%d+) (.*)$')
  if tonumber(deadline) <= now_ms then deliver_event(each.field, event) end
end

local function add_event(status, alert, since, event)
  local field = 'event:' .. since .. ':' .. status .. ':' .. alert
  if oldest[alert] then
    redis.call('HSET', hash, field, '0 ' .. event)
  else
    oldest[alert] = {}
    deliver_event(field, event)
  end
end

for _, change in ipairs(ARG.changes) do
  local status, alert, since, event = change.status, change.id, change.since, change.event
  local firing_since = redis.call('HGET', hash, change.field)
  if status == 'restored' and not firing_since then
    -- After a Redis data loss, each process restores the firing alerts that it remembers. Skip an alert that another
    -- process has resolved in the meantime.
    if redis.call('HGET', hash, 'resolved:' .. alert) ~= since then redis.call('HSET', hash, change.field, since) end
  elseif status == 'firing' and not firing_since then
    redis.call('HSET', hash, change.field, since)
    add_event(status, alert, since, event)
  elseif status == 'resolved' and firing_since then
    redis.call('HDEL', hash, change.field)
    redis.call('HSET', hash, 'resolved:' .. alert, firing_since)
    add_event(status, alert, firing_since, event)
  elseif status == 'dropped' then
    redis.call('HDEL', hash, change.field, 'note:' .. alert, 'resolved:' .. alert)
  end
end

local firing, notes = {}, {}
local after = redis.call('HGETALL', hash)
for i = 1, #after, 2 do
  local kind, alert = string.match(after[i], '^(%a+):(.*)$')
  local list = (kind == 'since' or kind == 'firing') and firing or kind == 'note' and notes
  if list then
    list[#list + 1] = alert
    list[#list + 1] = after[i + 1]
  end
end
redis.call('PEXPIRE', hash, ARG.ttlMs)
return {firing, notes, events, redis.call('HGET', hash, 'made'), hash}

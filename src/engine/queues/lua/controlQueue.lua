-- Reads or changes a queue's operator controls: Pause, Resume and Retry Now (the `trial` action). Also tracks the
-- queue's live triggers, and which of them have confirmed a pause.
--
-- KEY.pause: a hash (id, at, by) that exists until the queue is resumed
-- ARG.by: for `pause`, who paused the queue
-- ARG.trigger: for `heartbeat` and `leave`, the trigger's ID
-- ARG.validMs, ARG.pauseId: for `heartbeat`, its TTL and the ID of the pause that the trigger has applied
-- Reply:
--   - 1 if the call changed something, otherwise 0
--   - the pause's ID, time and user (each '' if the queue is not paused)
--   - the number of live triggers, and how many of them have confirmed the pause
--   - the `trial` field of the controls hash
--   - how long a recent pause may have delayed messages, in ms
--   - 1 during an outage, otherwise 0
--
-- Fields of the controls hash:
--   - `trigger:<id>`: `<expiry> <pause ID>`
--   - `trial`: the time of the last Retry Now or start of a trigger, in microseconds
--   - `held_since`, `held_until`: when the last pause began, and until when messages may be late because of it
-- include base/redis/clock
-- include base/redis/fields
local MINUTE_MS, HOUR_MS = 60000, 3600000
local pause = read_fields(KEY.pause, 'id', 'at', 'by')
local held = read_fields(KEY.controls, 'held_since', 'held_until')
local held_since = (tonumber(held.held_until) or 0) > now_ms and held.held_since or pause.at

local is_changed = ARG.action == 'trial' or ARG.action == 'pause' and not pause.id or ARG.action == 'resume' and pause.id
if ARG.action == 'heartbeat' then
  redis.call('HSET', KEY.controls, 'trigger:' .. ARG.trigger, int(now_ms + ARG.validMs) .. ' ' .. (ARG.pauseId or ''))
elseif ARG.action == 'leave' then
  redis.call('HDEL', KEY.controls, 'trigger:' .. ARG.trigger)
elseif ARG.action == 'trial' then
  redis.call('HSET', KEY.controls, 'trial', int(now_us))
elseif is_changed and ARG.action == 'pause' then
  pause = {id = int(now_us), at = int(now_ms), by = ARG.by or ''}
  redis.call('HSET', KEY.pause, 'id', pause.id, 'at', pause.at, 'by', pause.by)
elseif is_changed then
  -- After a resume, retry messages arrive late because they queue behind the backlog. Allow a catch-up period, which
  -- grows with the length of the pause, before they count as overdue.
  local catch_up_ms = 5 * MINUTE_MS + math.min(now_ms - held_since, HOUR_MS)
  redis.call('HSET', KEY.controls, 'held_since', held_since, 'held_until', int(now_ms + catch_up_ms))
  redis.call('DEL', KEY.pause)
  pause = {}
end
if ARG.action ~= 'read' then redis.call('PEXPIRE', KEY.controls, 2 * HOUR_MS) end
if is_changed then redis.call('PUBLISH', ARG.channel, ARG.action) end

local fields, triggers, confirmed, trial = redis.call('HGETALL', KEY.controls), 0, 0, ''
for at = 1, #fields, 2 do
  local valid_until, obeyed = string.match(fields[at + 1], '^(%d+) (%d*)$')
  if fields[at] == 'trial' then
    trial = fields[at + 1]
  elseif valid_until and tonumber(valid_until) > now_ms then
    triggers, confirmed = triggers + 1, confirmed + (obeyed == pause.id and 1 or 0)
  elseif valid_until and ARG.action == 'heartbeat' then
    redis.call('HDEL', KEY.controls, fields[at])
  end
end
return {is_changed and 1 or 0, pause.id or '', pause.at or '', pause.by or '', triggers, confirmed, trial,
  int(now_ms - (held_since or now_ms)), redis.call('EXISTS', KEY.outage)}

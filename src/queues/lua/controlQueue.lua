-- Reads or changes a queue's operator controls: Pause, Resume and Retry Now (the `trial` action). Also tracks the
-- queue's live triggers, and which of them have confirmed a pause.
--
-- KEYS:
--   1. the pause (hash: id, at, by), which exists until the queue is resumed
--   2. the controls (hash; see below)
--   3. the outage record
-- ARGV: the pub/sub channel for changes, then one of:
--   read | pause <by> | resume | trial | heartbeat <trigger> <TTL in ms> <ID of the applied pause> | leave <trigger>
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
--   - `trial`: a token that changes with each Retry Now
--   - `held_since`, `held_until`: when the last pause began, and until when messages may be late because of it
-- include redis/clock
-- include redis/fields
local pause_key, controls, action = KEYS[1], KEYS[2], ARGV[2]
local MINUTE_MS, HOUR_MS = 60000, 3600000
local pause = read_fields(pause_key, 'id', 'at', 'by')
local held = read_fields(controls, 'held_since', 'held_until')
local held_since = (tonumber(held.held_until) or 0) > now_ms and held.held_since or pause.at

local is_changed = action == 'trial' or action == 'pause' and not pause.id or action == 'resume' and pause.id
if action == 'heartbeat' then
  redis.call('HSET', controls, 'trigger:' .. ARGV[3], int(now_ms + ARGV[4]) .. ' ' .. ARGV[5])
elseif action == 'leave' then
  redis.call('HDEL', controls, 'trigger:' .. ARGV[3])
elseif action == 'trial' then
  redis.call('HSET', controls, 'trial', int(now_us))
elseif is_changed and action == 'pause' then
  pause = {id = int(now_us), at = int(now_ms), by = ARGV[3]}
  redis.call('HSET', pause_key, 'id', pause.id, 'at', pause.at, 'by', pause.by)
elseif is_changed then
  -- After a resume, retry messages arrive late because they queue behind the backlog. Allow a catch-up period, which
  -- grows with the length of the pause, before they count as overdue.
  local catch_up_ms = 5 * MINUTE_MS + math.min(now_ms - held_since, HOUR_MS)
  redis.call('HSET', controls, 'held_since', held_since, 'held_until', int(now_ms + catch_up_ms))
  redis.call('DEL', pause_key)
  pause = {}
end
if action ~= 'read' then redis.call('PEXPIRE', controls, 2 * HOUR_MS) end
if is_changed then redis.call('PUBLISH', ARGV[1], action) end

local fields, triggers, confirmed, trial = redis.call('HGETALL', controls), 0, 0, ''
for at = 1, #fields, 2 do
  local valid_until, obeyed = string.match(fields[at + 1], '^(%d+) (%d*)$')
  if fields[at] == 'trial' then
    trial = fields[at + 1]
  elseif valid_until and tonumber(valid_until) > now_ms then
    triggers, confirmed = triggers + 1, confirmed + (obeyed == pause.id and 1 or 0)
  elseif valid_until and action == 'heartbeat' then
    redis.call('HDEL', controls, fields[at])
  end
end
return {is_changed and 1 or 0, pause.id or '', pause.at or '', pause.by or '', triggers, confirmed, trial,
  int(now_ms - (held_since or now_ms)), redis.call('EXISTS', KEYS[3])}

-- Reads or changes what operators have told the triggers of a queue.
--
-- KEYS: the pause (hash: id, at, by), which exists until the queue is resumed; the controls (hash); the outage.
-- ARGV: channel on which changes are announced, then one of
--   read | pause <by> | resume | trial | heartbeat <trigger> <valid for ms> <ID of the pause that it obeys> | leave <trigger>
-- The controls have `trigger:<id>`: `<valid until> <pause ID>`; `trial`, which changes with each Retry Now; and `held_since`
-- and `held_until`: when the last pause began, and until when messages may be late because of it.
-- Reply: 1 if the call changed something (else 0); pause ID, time and author ('' each without a pause); live triggers; those
--   that obey the pause; `trial`; how late messages may be (ms); 1 during an outage (else 0).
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
  -- A longer pause leaves a longer backlog in front of the retries that became due meanwhile.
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

-- Notes that the current attempt has saved a turn in a chat memory: see `savedTurns.ts`.
--
-- ARG.at: Unix time in ms, by n8n's clock
-- include base/redis/fields
-- Enough for about 300 turns.
local MAX_BYTES = 16384
local task = read_fields(KEY.task, 'state', 'fence', 'turns')
if (task.state ~= 'running' and task.state ~= 'waiting') or task.fence ~= ARG.fence then return 0 end
local turns = cjson.decode(task.turns or '{}')
if not turns[ARG.id] and #(task.turns or '') > MAX_BYTES then return 0 end
turns[ARG.id] = ARG.fence .. ' ' .. ARG.at
redis.call('HSET', KEY.task, 'turns', cjson.encode(turns))
return 1

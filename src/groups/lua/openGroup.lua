-- Begins to register a group. A group that is registered completely stays as it is for the fan-out that did it. Another one
-- may use the id again when the join of the group has ended. An interrupted registration starts again, with this writer.
--
-- KEYS: those of a group. ARGV: writer; number of children; plan of the join (JSON); ms to the deadline; how long the
--   group is remembered after its join (ms); id of the queue of the join; successes that are enough ('' for all); 1
--   when the other children are stopped then (else 0); ttl ms; what asks for the group ('' when it belongs to whoever
--   knows its id); 1 when version 1.0, which did not store that, may have registered it (else 0); where that asks;
--   its lineage (JSON, ''); its description (JSON, '').
-- Reply: opening | open | closed | taken (by another fan-out).
-- include redis/clock
-- include redis/fields
local origin, may_be_former, place = ARGV[10], ARGV[11] == '1', ARGV[12]
local group = read_fields(KEYS[1], 'state', 'origin', 'place', 'join_ended', 'abandoned')
if group.abandoned and not group.state then return 'closed' end

local function is_own()
  if origin == '' then return true end
  if not group.origin then return may_be_former end
  -- A loop may come back to the node to publish what is missing. Otherwise its next pass has other children.
  return group.origin == origin and (group.place == place or redis.call('HLEN', KEYS[3]) > 0)
end

if group.state and group.state ~= 'opening' then
  if is_own() then return group.state end
  if not group.join_ended then return 'taken' end
end
redis.call('DEL', unpack(KEYS))
redis.call('HSET', KEYS[1], 'state', 'opening', 'writer', ARGV[1], 'total', ARGV[2], 'plan', ARGV[3], 'due', int(now_ms + tonumber(ARGV[4])),
  'remember_ms', ARGV[5], 'queue_id', ARGV[6], 'min_done', ARGV[7], 'stop', ARGV[8], 'ttl', ARGV[9],
  'origin', origin, 'place', place, 'done', '0', 'dead_lettered', '0', 'canceled', '0', 'unpublished', '0', 'late', '0', 'failures', '', 'failure_count', '0')
if ARGV[13] ~= '' then redis.call('HSET', KEYS[1], 'lineage', ARGV[13]) end
if ARGV[14] ~= '' then redis.call('HSET', KEYS[1], 'about', ARGV[14]) end
redis.call('PEXPIRE', KEYS[1], ARGV[9])
return 'opening'

-- Assigns a task queue's overflow queues (`SpillLane` in TypeScript). Each holds one group of waiting tasks: the tasks
-- of one tenant, or the tasks with one idempotency key. An assignment ("loan") expires unless a process renews it.
-- Consumers also read unassigned overflow queues, so losing the assignments loses no task.
--
-- KEYS: the loans (hash), with expiry times as Unix time in ms. Its fields are:
--   - an overflow queue's index: `<expiry> <group>`. The field is kept after it expires, to tell other processes that
--     the queue exists.
--   - `shortage`: `<expiry> <reason>`, set when a group found no free overflow queue
-- ARGV:
--   1. the group that needs an overflow queue ('' for none)
--   2. the index of the first overflow queue that may be assigned
--   3. the number of overflow queues that may be assigned
--   4. the loan duration in ms
--   5. the reason to record if no overflow queue is free
--   6. and following: queue index, group and new duration (ms) of each loan to renew or shorten
-- Reply: each field's name, followed by its group or reason ('' if expired).
-- include redis/clock
local key, wanted = KEYS[1], ARGV[1]
local SHORTAGE_MS, TTL_MS = 2 * 60000, 7 * 86400000
local owners = {}
local all = redis.call('HGETALL', key)
for at = 1, #all, 2 do
  local expiry, owner = string.match(all[at + 1], '^(%d+) (.*)$')
  owners[all[at]] = tonumber(expiry) > now_ms and owner or ''
end

local function set(field, owner, ms)
  owners[field] = owner
  redis.call('HSET', key, field, int(now_ms + ms) .. ' ' .. owner)
  extend_ttl(key, TTL_MS)
end

for at = 6, #ARGV, 3 do
  local lane, group = ARGV[at], ARGV[at + 1]
  if (owners[lane] or '') == '' or owners[lane] == group then set(lane, group, ARGV[at + 2]) end
end

if wanted ~= '' then
  local own, free
  for number = ARGV[2] + ARGV[3] - 1, tonumber(ARGV[2]), -1 do
    local lane = int(number)
    if owners[lane] == wanted then own = lane elseif (owners[lane] or '') == '' then free = lane end
  end
  if own or free then set(own or free, wanted, ARGV[4]) else set('shortage', ARGV[5], SHORTAGE_MS) end
end

local reply = {}
for field, owner in pairs(owners) do
  reply[#reply + 1] = field
  reply[#reply + 1] = owner
end
return reply

-- Assigns a task queue's overflow queues. Each holds one backlog: the waiting tasks of one tenant, or those with one
-- idempotency key. An assignment ("loan") expires unless a process renews it.
-- Consumers also read unassigned overflow queues, so losing the assignments loses no task.
--
-- KEY.loans: a hash, with expiry times as Unix time in ms. Its fields are:
--   - an overflow queue's index: `<expiry> <backlog key>`. The field is kept after it expires, to tell other processes
--     that the queue exists.
--   - `shortage`: `<expiry> <reason>`, set when a backlog found no free overflow queue
-- ARG.loans: the loans to renew or shorten
-- The other arguments are a `LoanRequest`, and are nil if no backlog needs an overflow queue.
-- Reply: each field's name, followed by its backlog key or reason ('' if expired).
-- include base/redis/clock
local SHORTAGE_MS, TTL_MS = 2 * 60000, 7 * 86400000
local owners = {}
local all = redis.call('HGETALL', KEY.loans)
for at = 1, #all, 2 do
  local expiry, owner = string.match(all[at + 1], '^(%d+) (.*)$')
  owners[all[at]] = tonumber(expiry) > now_ms and owner or ''
end

local function set(field, owner, ms)
  owners[field] = owner
  redis.call('HSET', KEY.loans, field, int(now_ms + ms) .. ' ' .. owner)
  extend_ttl(KEY.loans, TTL_MS)
end

for _, loan in ipairs(ARG.loans) do
  local owner = owners[loan.lane] or ''
  if owner == '' or owner == loan.backlogKey then set(loan.lane, loan.backlogKey, loan.ms) end
end

if ARG.backlogKey then
  local own, free
  for number = ARG.first + ARG.count - 1, ARG.first, -1 do
    local lane = int(number)
    if owners[lane] == ARG.backlogKey then own = lane elseif (owners[lane] or '') == '' then free = lane end
  end
  if own or free then set(own or free, ARG.backlogKey, ARG.ms) else set('shortage', ARG.shortage, SHORTAGE_MS) end
end

local reply = {}
for field, owner in pairs(owners) do
  reply[#reply + 1] = field
  reply[#reply + 1] = owner
end
return reply

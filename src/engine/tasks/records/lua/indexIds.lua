-- Adds entries to the task ID and ref index, whose format `idIndex.ts` describes. Idempotent.
--
-- KEY.ids: the index key of each ID, all with the same hash tag. A key may be repeated.
-- ARG.ttlMs: minimum TTL of the entries
-- ARG.entries: for each key the entry to add, or '' to extend the key's existing task entries
-- Reply: for each key with a pending cancellation, its 0-based position in `KEY.ids` and the `PendingCancel` (JSON)
-- include base/redis/clock
local MAX_TASKS = 10
local expiry = int(now_ms + ARG.ttlMs)

local function is_cancel(entry) return string.sub(entry, 1, 1) == '{' end

-- Expiry timestamps all have the same number of digits, so they can be compared as strings.
local now = int(now_ms)
local function merge(key, entry)
  local tasks, own, more, cancel, last = {}, expiry, nil, nil, expiry
  for line, till, known in string.gmatch(redis.call('GET', key) or '', '((%d+) ([^\n]+))') do
    if till > last then last = till end
    if till <= now then -- Drop the expired entry.
    elseif known == MORE then more = till
    elseif is_cancel(known) then cancel = line
    elseif known == entry then own = till > own and till or own
    else tasks[#tasks + 1] = entry == '' and till < expiry and expiry .. ' ' .. known or line end
  end
  if entry ~= '' then tasks[#tasks + 1] = own .. ' ' .. entry end
  if #tasks > MAX_TASKS then
    -- Evict the entry that expires first. The `MORE` marker flags the list as incomplete until that entry's expiry.
    table.sort(tasks)
    local till = string.match(table.remove(tasks, 1), '^%d+')
    more = more and more > till and more or till
  end
  tasks[#tasks + 1] = more and more .. ' ' .. MORE
  tasks[#tasks + 1] = cancel
  if #tasks > 0 then redis.call('SET', key, table.concat(tasks, '\n'), 'PX', int(last - now_ms)) end
  return cancel and string.match(cancel, '^%d+ (.*)')
end

local cancels, prefix = {}, expiry .. ' '
for i, key in ipairs(KEY.ids) do
  local entry = ARG.entries[i]
  -- Fast path: most IDs are new and need only one command.
  local is_new = entry ~= '' and redis.call('SET', key, prefix .. entry, 'NX', 'PX', ARG.ttlMs)
  local cancel = not is_new and merge(key, entry)
  if cancel then cancels[#cancels + 1] = {i - 1, cancel} end
end
return cancels

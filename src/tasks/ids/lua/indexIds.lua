-- Adds entries to the ID index. `idIndex.ts` describes the format. Safe to repeat.
--
-- KEYS: the index key of each ID, all with one hash tag. A key may occur several times.
-- ARGV: how long the entries are kept at least (ms); then the entry for each key, '' to keep all of its tasks for that long.
-- Reply: two for each key that has a pending Cancel: its position in KEYS (from 0), and the Cancel.
-- include redis/clock
local MAX_TASKS, MORE = 10, '"more"'
local ttl, expiry = ARGV[1], int(now_ms + ARGV[1])

local function is_cancel(entry) return string.sub(entry, 1, 1) == '{' end

-- Expiries have the same number of digits, so they are compared as text.
local now = int(now_ms)
local function merge(key, entry)
  local tasks, own, more, cancel, last = {}, expiry, nil, nil, expiry
  for line, till, known in string.gmatch(redis.call('GET', key) or '', '((%d+) ([^\n]+))') do
    if till > last then last = till end
    if till <= now then -- It has expired.
    elseif known == MORE then more = till
    elseif is_cancel(known) then cancel = line
    elseif known == entry then own = till > own and till or own
    else tasks[#tasks + 1] = entry == '' and till < expiry and expiry .. ' ' .. known or line end
  end
  if is_cancel(entry) then cancel = own .. ' ' .. entry
  elseif entry ~= '' then tasks[#tasks + 1] = own .. ' ' .. entry end
  if #tasks > MAX_TASKS then
    -- The entry that expires first goes, so the ID is ambiguous for as long as an entry is missing.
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
for i, key in ipairs(KEYS) do
  local entry = ARGV[i + 1]
  -- Most IDs are new, and take one command.
  local is_new = entry ~= '' and redis.call('SET', key, prefix .. entry, 'NX', 'PX', ttl)
  local cancel = not is_new and merge(key, entry)
  if cancel then
    cancels[#cancels + 1] = i - 1
    cancels[#cancels + 1] = cancel
  end
end
return cancels

-- Adds the holder of an n8n slot. If the holder is not added, its waiting ancestors are recorded as blocked.
--
-- ARG.holder: the `Holder` as JSON
-- ARG.slots: the number of slots in the installation; nil to use the last reported number
-- ARG.adds: `always`, `never`, or `if_room` to apply the share that `groups/waiters.ts` describes
-- ARG.replaced: the IDs of the holders to remove. If one of them exists, its slot passes to the new holder.
-- Reply: an empty list if the holder was added. Otherwise the number of slots, then each entry's kind and JSON.
-- include engine/groups/waiterEntries
local holder = cjson.decode(ARG.holder)
local is_ancestor, is_replaced = {}, {}
for _, name in ipairs(holder.ancestors) do is_ancestor[name] = true end
for _, id in ipairs(ARG.replaced) do is_replaced[id] = true end
if ARG.slots then
  redis.call('HSET', KEY.waiters, 'slots', ARG.slots)
  extend_ttl(KEY.waiters, ARG.hashMs)
end

local slots, has_slot, held, depth = nil, false, 0, 0
local reply = {''}
local fields = redis.call('HGETALL', KEY.waiters)
for i = 1, #fields, 2 do
  local kind, id = string.match(fields[i], '^(%a+) (.*)$')
  local expiry, json = string.match(fields[i + 1], '^(%d+) (.*)$')
  if not kind then
    slots, reply[1] = tonumber(fields[i + 1]), fields[i + 1]
  elseif tonumber(expiry) <= now_ms then
    redis.call('HDEL', KEY.waiters, fields[i])
  elseif kind == 'holder' and is_replaced[id] then
    redis.call('HDEL', KEY.waiters, fields[i])
    has_slot = true
  else
    reply[#reply + 1] = kind
    reply[#reply + 1] = json
    if kind == 'holder' then
      held = held + 1
      for _, name in ipairs(cjson.decode(json).names) do
        if is_ancestor[name] then
          depth = depth + 1
          break
        end
      end
    end
  end
end

local has_room = has_slot or not slots or held < math.min(math.floor(slots / 2) + depth, slots - 1)
local parent = holder.ancestors[#holder.ancestors]
if ARG.adds == 'always' or (ARG.adds == 'if_room' and has_room) then
  write_entry('holder', holder.id, ARG.holder)
  if parent then redis.call('HDEL', KEY.waiters, 'blocked ' .. parent) end
  return {}
end
if depth > 0 then write_entry('blocked', parent, cjson.encode(holder.ancestors)) end
return reply

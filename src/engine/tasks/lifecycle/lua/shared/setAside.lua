-- The set of a key's unstarted tasks that a trigger has republished (see setAside.ts). A member is
-- `<rank> <due time> <lane>`. All scores are 0, so the members are sorted by rank.

-- Returns `Keys.setAside` for each Redis key of a task. The tasks must belong to one queue.
local function aside_sets_of(keys)
  local tag_end = string.find(keys[1], '}:task:', 1, true)
  local sets, prefix = {}, string.sub(keys[1], 1, tag_end) .. ':aside'
  for i = 1, #keys do sets[i] = prefix .. string.sub(keys[i], tag_end + 6) end
  return sets
end

-- Returns the due time and the lane of a member.
local function whereabouts(member) return string.match(member, '^%S+ (%d+) (.*)') end

local function earlier_than(set, rank, count) return redis.call('ZRANGE', set, '-', '(' .. rank, 'BYLEX', 'LIMIT', 0, count) end

-- Returns whether the set had the rank.
local function remove_rank(set, rank)
  local member = redis.call('ZRANGE', set, '[' .. rank .. ' ', '(' .. rank .. '!', 'BYLEX')[1]
  return member ~= nil and redis.call('ZREM', set, member) == 1
end

-- Tracks who set a rate limit's limits. The field `owners` is a JSON list of `OwnedLimits` (src/llm/rateLimiter/limitOwners.ts),
-- with each entry's limits as JSON text. The limits that were set last are at its end. They apply, and are copied to
-- the field `limits`. When they end, the entry before them applies again, or `NO_LIMITS` if there is none.
--
-- Each model node has at most one entry, which ends when the node runs without limits or stops running. All other
-- entries last until they are replaced or removed.
--
-- Change the entries before including shared/window.lua, which reads `limits` only once.
-- include llm/rateLimiter/limiter
-- A node's unchanged entry is rewritten at most this often, to record that the node still runs.
local RAN_EVERY_MS = 10000
local entries = limiter.owners and cjson.decode(limiter.owners) or {}
local function node_of(entry) return entry.owner and entry.owner.model end
local function applying() return #entries > 0 and entries[#entries].limits or NO_LIMITS end

-- Removes the entries that match, and returns whether there were any.
local function drop(matches)
  local before = #entries
  for k = before, 1, -1 do
    if matches(entries[k]) then table.remove(entries, k) end
  end
  return #entries < before
end
local function save_entries()
  if limiter.limits ~= applying() then
    -- Reset the adaptive limits, because they were learned under the old configuration.
    clear_state('rate', 'window')
    set_state('limits', applying())
  end
  if #entries > 0 then set_state('owners', cjson.encode(entries)) else clear_state('owners') end
end
local function entry_of(text, owner)
  local node = owner and owner.model
  return {limits = text, owner = owner, since = now_ms, at = now_ms, endsAt = node and now_ms + node.keepMs}
end

-- Replaces all limits except those of model nodes. Setting `NO_LIMITS` removes those as well.
local function set_limits(text, owner)
  drop(function(entry) return text == NO_LIMITS or not node_of(entry) end)
  if text ~= NO_LIMITS then entries[#entries + 1] = entry_of(text, owner) end
  save_entries()
end

-- Records the limits with which a model node runs, or nil if it has none. Unchanged limits keep their place in the
-- list, or two nodes with different limits would replace each other's on every request.
--
-- Returns the time since which the node has had these limits with this setup.
local function declare(text, owner)
  local node = owner.model
  local function is_own(entry) return node_of(entry) and node_of(entry).id == node.id end
  if not text then
    if drop(is_own) then save_entries() end
    return nil
  end
  for k, entry in ipairs(entries) do
    if is_own(entry) and entry.limits == text then
      local is_edited = node_of(entry).setup ~= node.setup
      if is_edited or now_ms - entry.at >= RAN_EVERY_MS then
        entries[k] = entry_of(text, owner)
        if not is_edited then entries[k].since = entry.since end
        save_entries()
      end
      return entries[k].since
    end
  end
  -- Identical limits without an owner are those that this node stored under an earlier release. A test run does not
  -- take them over, because they would end with it. @compat 1.2.0 data
  drop(function(entry) return is_own(entry) or not node.isTest and not entry.owner and entry.limits == text end)
  entries[#entries + 1] = entry_of(text, owner)
  save_entries()
  return now_ms
end

-- Earlier releases write `limits` without an owner. The entries of model nodes are then dropped, so that each node's
-- next request sets its limits on top again. @compat 1.2.0 data
if limiter.limits and limiter.limits ~= applying() then
  drop(function(entry) return limiter.limits == NO_LIMITS or not entry.owner or node_of(entry) end)
  if limiter.limits ~= NO_LIMITS then entries[#entries + 1] = {limits = limiter.limits} end
  save_entries()
end
if drop(function(entry) return entry.endsAt and entry.endsAt <= now_ms end) then save_entries() end

-- `name_of(id, fingerprint)` names a message in the fields `ids` and `past` of a task, by its id ('' for none) and its
-- content.
local function name_of(id, fingerprint) return id .. '#' .. string.sub(fingerprint, 1, 16) end

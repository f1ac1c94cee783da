-- `name_of(id, fingerprint)` returns the string that identifies a message in a task's `ids` and `past` fields: the
-- message ID ('' for none) and the start of the content hash.
local function name_of(id, fingerprint) return id .. '#' .. string.sub(fingerprint, 1, 16) end

-- Returns the named keys, arguments and constants as JSON.
return cjson.encode({keys = KEY, args = ARG, limit = LIMIT, label = LABEL})

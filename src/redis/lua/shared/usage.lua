-- `USAGE_FIELDS`: the fields of a task hash that hold what its LLM requests have used (`USED_FIELDS` in domain/usage.ts).
local USAGE_FIELDS = {'used_calls', 'used_input', 'used_cached', 'used_output', 'used_cost', 'used_unpriced', 'used_shared',
  'used_estimated', 'used_list_date'}

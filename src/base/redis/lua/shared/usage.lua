-- The task hash fields that hold the LLM usage of the task (`used_*`) and of its descendants (`swarm_*`). Must match
-- `USED_FIELDS` and `SWARM_FIELDS` in `domain/usage.ts`.
local USAGE_FIELDS = {'used_calls', 'used_input', 'used_cached', 'used_output', 'used_cost', 'used_unpriced', 'used_shared',
  'used_estimated', 'used_list_date', 'used_unmetered',
  'swarm_calls', 'swarm_input', 'swarm_cached', 'swarm_output', 'swarm_cost', 'swarm_unpriced',
  'swarm_shared', 'swarm_estimated', 'swarm_list_date', 'swarm_unmetered'}

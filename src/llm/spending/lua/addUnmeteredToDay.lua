-- Updates a day's list of unmetered nodes: nodes that made paid requests whose cost could not be measured.
--
-- ARG.change: a JSON object that maps node names to 1 or -1.
-- ARG.prefixes: the prefixes of the fields to update.
-- Reply: 1.
-- include llm/spending/usageFields
for _, prefix in ipairs(ARG.prefixes) do add_usage('', KEY.usage, prefix .. 'unmetered', ARG.change) end
redis.call('HSET', KEY.usage, 'workflow\n' .. ARG.workflowId .. '\nname', ARG.workflowName)
redis.call('PEXPIRE', KEY.usage, ARG.ttlMs)
return 1

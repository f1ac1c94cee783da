-- Releases the budget reservation and the in-flight entry of an LLM request that was never sent.
--
-- KEY.periods: the day and the month.
-- Reply: 1 if another process may have recorded the request's estimated cost, else 0.
-- include llm/spending/runningCosts
-- include llm/spending/inFlight
if ARG.reservation then
  for _, period in ipairs(KEY.periods) do end_running(period.running, period.sums, ARG.reservation) end
end
return end_tracking(ARG.request)

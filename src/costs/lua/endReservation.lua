-- Ends the reservation of a call of a model that was not made. KEYS: running and sums of a day (`Keys.costs`). ARGV: the
--   reservation. Reply: 1.
-- include costs/runningCosts
end_running(KEYS[1], KEYS[2], ARGV[1])
return 1

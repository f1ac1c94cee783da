-- Counts a callback that is given up before it became due.
--
-- KEYS: the counts of the queue (hash). ARGV: the reason. Reply: 1.
-- include callbacks/callbackResult
give_up(KEYS[1], {}, ARGV[1], '')
return 1

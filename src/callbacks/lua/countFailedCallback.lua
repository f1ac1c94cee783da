-- Counts a callback that was abandoned before it was scheduled.
--
-- Reply: 1.
-- include callbacks/callbackResult
give_up(KEY.counts, {}, ARG.reason, '')
return 1

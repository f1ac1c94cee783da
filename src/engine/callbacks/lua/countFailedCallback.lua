-- Counts a callback that was abandoned before it was scheduled.
--
-- Reply: 1.
-- include engine/callbacks/callbackResult
give_up(KEY.counts, {}, ARG.reason, '')
return 1

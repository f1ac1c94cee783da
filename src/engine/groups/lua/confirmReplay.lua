-- Records that the replay of a reopened child has been published. Discarding its dead letter then has no effect on the
-- group.
--
-- Reply: 1
-- include engine/groups/replays
if replaying_id() == ARG.deadId then confirm_replay(ARG.deadId) end
return 1

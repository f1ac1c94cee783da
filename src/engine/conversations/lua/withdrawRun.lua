-- Handles a failed attempt of a conversation's task. In restart mode, a new chat message aborts the running attempt
-- on purpose. In that case the script cancels ("withdraws") the task, so that a new task can process its messages.
-- Idempotent.
--
-- Reply: 1 if the task is withdrawn, or 0 if the failure must be handled normally.
-- include engine/conversations/withdraw
local run = read_fields(KEY.task, 'state', 'fence', 'withdrawing', 'withdrawn')
if run.withdrawn then return 1 end
if run.state ~= 'running' or run.fence ~= ARG.fence or run.withdrawing ~= ARG.fence or not can_start_again(KEY.task) then return 0 end
withdraw(KEY.task)
return 1

-- Withdraws a run whose attempt has failed after a new message stopped it. Safe to repeat.
--
-- KEYS: the task hash of the run. ARGV: fence. Reply: 1, or 0 when the failure is an ordinary one.
-- include conversations/withdraw
local key, fence = KEYS[1], ARGV[1]
local run = read_fields(key, 'state', 'fence', 'withdrawing', 'withdrawn')
if run.withdrawn then return 1 end
if run.state ~= 'running' or run.fence ~= fence or run.withdrawing ~= fence or not can_start_again(key) then return 0 end
withdraw(key)
return 1

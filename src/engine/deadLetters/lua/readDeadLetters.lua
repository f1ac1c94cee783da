-- Reads one page of a dead-letter index, oldest first. The cursor is the last entry of the previous page rather than an
-- offset, because entries may be removed between calls.
--
-- ARG.after, ARG.afterScore: the last entry of the previous page and its score ('' and -inf for the first page).
-- Reply: the last entry of this page, its score, then the summaries. An empty list after the last page.
local rank = redis.call('ZRANK', KEY.order, ARG.after)
local from = rank and rank + 1 or redis.call('ZCOUNT', KEY.order, '-inf', ARG.afterScore)
local entries = redis.call('ZRANGE', KEY.order, from, from + ARG.pageSize - 1)
local last = entries[#entries]
if not last then return {} end
return {last, redis.call('ZSCORE', KEY.order, last), unpack(redis.call('HMGET', KEY.summaries, unpack(entries)))}

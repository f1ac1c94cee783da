-- Counts and uncounts the failed children of an open group. The group's `failures` field lists the first 20 for the
-- join, as comma-separated JSON. The script must declare `GROUP_KEYS`.
--
-- Entries are handled as text, because cjson rejects some error messages, such as those with half a surrogate pair. A
-- search for a quoted name cannot match inside a message, where quotes are escaped.
-- include engine/groups/marks
-- include base/redis/fields
local MAX_FAILURES = 20
local function failure_start(index) return '{"index":' .. index .. ',' end

-- `completion` is a `ChildCompletion` (JSON), whose last fields, `usage` and `span`, are not listed.
local function list_failure(index, completion)
  local group = read_fields(KEY.group, 'failures', 'failure_count')
  if tonumber(group.failure_count) >= MAX_FAILURES then return end
  local to = string.find(completion, ',"usage":', 1, true) or string.find(completion, ',"span":', 1, true) or #completion
  local entry = failure_start(index) .. string.sub(completion, 2, to - 1) .. '}'
  redis.call('HSET', KEY.group, 'failures', group.failures == '' and entry or group.failures .. ',' .. entry)
  redis.call('HINCRBY', KEY.group, 'failure_count', 1)
end

local function first_unlisted_failure(failures, total)
  for from = 0, total - 1, MARKS_PER_FIELD do
    local marks = redis.call('HGET', KEY.children, 'marks:' .. from / MARKS_PER_FIELD) or ''
    for at in string.gmatch(marks, '()[xcu]') do
      if not string.find(failures, failure_start(from + at - 1), 1, true) then return from + at - 1 end
    end
  end
end

local function is_dead_lettered(completion) return string.find(completion, '"end":"dead_lettered"', 1, true) end

-- Makes a dead-lettered child unfinished again. A failure that did not fit into the list takes its place there.
local function uncount_dead_letter(index)
  redis.call('HDEL', KEY.completions, index)
  redis.call('HINCRBY', KEY.group, 'dead_lettered', -1)
  mark_child(KEY.children, index, 'reopened')
  local group = read_fields(KEY.group, 'failures', 'total')
  local listed = ',' .. group.failures
  local from = string.find(listed, ',' .. failure_start(index), 1, true)
  if not from then return end
  local to = string.find(listed, ',{"index":', from + 1, true) or #listed + 1
  local failures = string.sub(string.sub(listed, 1, from - 1) .. string.sub(listed, to), 2)
  redis.call('HSET', KEY.group, 'failures', failures)
  if redis.call('HINCRBY', KEY.group, 'failure_count', -1) < MAX_FAILURES - 1 then return end
  local other = first_unlisted_failure(failures, tonumber(group.total))
  local completion = other and redis.call('HGET', KEY.completions, other)
  if completion then list_failure(other, completion) end
end

/** Hand-written Markdown that is added to an operation's generated reference section. */
interface OperationNotes {
  /** Usage notes with a link to the guide, shown after the operation's description. */
  readonly usage: string;
  /** Explains the example output. */
  readonly output: string;
  /** The text for a second example output, in which the operation's Output field is set to Counts. */
  readonly counts?: string;
  /** The ID of an earlier operation whose table already has many of the same fields. */
  readonly sharesFieldsWith?: string;
}

const see = (title: string, page: string) => `See [${title}](../../behaviour/${page}.md).`;

const DEAD_LETTERS = see('Dead letters', 'dead-letters');
const FAN_OUT = see('Fan out and join', 'fan-out-and-join');
const MANAGE_TASKS = see('Manage tasks', 'scheduling-and-lookup');
const PAUSE = see('Pause and retry', 'pause-and-retry');
const PAYLOADS = see('References and files', 'payloads');
const RATE_LIMITS = see('Rate limits', 'rate-limits');
const RETRIES = see('Retries', 'retries');

const PASSES_THROUGH =
  'The input items pass through. **Options > Include Result** adds the field below.';
const LIKE_COMPLETE = `${PASSES_THROUGH} [Task: Complete](#task-complete) explains its flags.`;

/** The reference notes for each operation, keyed by `<resource>/<operation>`. */
export const OPERATION_NOTES: Readonly<Record<string, OperationNotes>> = {
  'task/dispatch': {
    usage:
      'A dispatched task does not inherit the tenant of the current task. With **Deduplicate By** set to Content, each manual, scheduled, form or chat execution runs its tasks again. See [Send tasks](../../behaviour/sending.md) and [Deduplication](../../behaviour/deduplication.md).',
    output:
      'One item per task. `key` is its idempotency key. Where they apply, the item also has `duplicate: true` (Dispatch recognised a duplicate, which the trigger will skip), `due_at` (the end of a delay), `claim` (large data was stored in Redis) and `fingerprint` (a hash of the content, if you chose the key). For an exchange, `exchange` and `routing_key` replace `queue`, and only duplicates among the input items are flagged.',
  },
  'task/get': {
    usage: MANAGE_TASKS,
    output:
      '`state` is `queued`, `running`, `retrying`, `waiting`, `done`, `dead_lettered`, `canceled`, or `unknown` if Redis has no record of the task. With By Key, a task that no trigger has received yet is `unknown` too. `snoozes` counts its [snoozes](../../behaviour/retries.md#snoozes), and `usage` covers all attempts. Before its execution begins, `waits_for` may be `budget`, `tenant`, `rate_limit`, `outage`, `pause` or `worker`. Other fields appear when they apply, such as `progress`, `due_at`, `callbacks`, and the `reason` and `message` of a failure.',
  },
  'task/cancel': {
    usage: see('Cancel tasks', 'cancel'),
    output: `${PASSES_THROUGH} \`recorded\` says whether this node canceled the task or, if \`state\` is \`pending\`, stored a cancellation for a task that Redis does not know. \`stop\` says what became of its execution. If it canceled groups that the task had fanned out, \`canceled_groups\` counts them.`,
    sharesFieldsWith: 'task/get',
  },
  'task/complete': {
    usage: `A successful execution completes its task anyway, unless a node has reported another outcome. Use this operation to complete it earlier, or to choose the result. It overrides an earlier Fail, Retry Later or Dead-Letter, but does not remove a dead letter that was already published. ${RETRIES}`,
    output: `${PASSES_THROUGH} \`recorded\` says whether the outcome was stored. If it was not, \`already\` is true and \`before\` names the earlier outcome or the task's state. \`result_omitted\` says why the result [could not be stored](../../behaviour/fan-out-and-join.md#missing-results). \`test\` is true in a test in the editor, which records nothing.`,
  },
  'task/fail': {
    usage: `Connect it to the error output of a node, because n8n counts an execution with a handled error as successful. ${RETRIES}`,
    output: LIKE_COMPLETE,
  },
  'task/fanOut': {
    usage: `In an editor test that starts at Agent Swarm Trigger, it validates the tasks and sends nothing. ${FAN_OUT}`,
    output:
      'One item per group. `children` is the number of tasks, `published` counts those that this run of the node sent, and `failed` those that no queue accepted. `known` is true if the group already existed, for example from an earlier attempt. An empty **Task List** sends no task and no join, and returns no item; in a tool, it is an error.',
  },
  'task/handOff': {
    usage: `This completes the task in the current queue. The new task keeps its priority unless you set another. ${see('Agent tools and hand-off', 'agent-tools')}`,
    output: `${PASSES_THROUGH} \`key\` identifies the task in its new queue, and \`hops\` counts its hand-offs.`,
  },
  'task/reportProgress': {
    usage: `This does not end the task. ${MANAGE_TASKS}`,
    output: PASSES_THROUGH,
  },
  'task/retryLater': {
    usage: `Use it when something that the task needs is not ready yet. ${RETRIES}`,
    output: `${LIKE_COMPLETE} If you set a delay, the field also has \`after_seconds\`.`,
  },
  'task/retryNow': {
    usage: PAUSE,
    output:
      '`released` says whether the retry skips its delay. `verdict` gives the reason as a code, and `message` in words.',
    sharesFieldsWith: 'task/get',
  },
  'task/deadLetter': { usage: DEAD_LETTERS, output: LIKE_COMPLETE },
  'task/extendLease': {
    usage: `The lease is the lock that keeps other processes from running the task. The trigger renews it automatically, so few workflows need this operation. ${RETRIES}`,
    output: `${PASSES_THROUGH} \`until\` is when the lease expires.`,
  },
  'cost/get': {
    usage: see('Cost reports', 'cost-reports'),
    output:
      'One item per tenant, workflow, queue or model, and none if there were no requests. A report by tenant or queue omits the requests that have none. For a month or a range, `from` and `to` replace `day`. `cost_usd` is `null` if no request had a known price. Items for a workflow, queue or model also count requests and tokens.',
  },
  'deadLetter/getMany': {
    usage: `The dead letters stay in their queue. **Return All** returns at most 100,000. ${DEAD_LETTERS}`,
    output:
      'One item per dead letter. Get, Replay and Discard take its `id`. `execution` is the ID of the failed n8n execution, if it is known. With **Simplify** off, items have the fields of [Dead Letter: Get](#dead-letter-get).',
    counts:
      '`looked_at` counts the dead letters that were read, `matched` those that match the filters, and `groups` breaks the matches down.',
  },
  'deadLetter/replay': {
    usage: DEAD_LETTERS,
    output:
      '`done` counts tasks that were skipped because they have succeeded since. `failed` counts dead letters that could not be sent, and `problem` gives the first reason. Both kinds stay in the dead-letter queue. `too_late` counts replayed subtasks whose [parent will not get the result](../../behaviour/dead-letters.md#replaying-a-subtask). If there are any, `superseded` counts updates that a newer task has overtaken, and `left_alone` the dead letters of other queues. `batch` is the ID of this replay. A dry run sends nothing, so `replayed`, `done` and `failed` are 0.',
    sharesFieldsWith: 'deadLetter/getMany',
  },
  'deadLetter/getDeadLetter': {
    usage: `The node fails if the ID does not exist. ${DEAD_LETTERS}`,
    output:
      '`cause` is the text by which similar failures are grouped. `body` is the decoded message, `body_is` its format and `bytes` its size. The example shows only two of the headers. [Formats](../../formats.md) explains the reasons and headers.',
    sharesFieldsWith: 'deadLetter/getMany',
  },
  'deadLetter/discard': {
    usage: DEAD_LETTERS,
    output:
      '`dead_letters` has the deleted messages, without their stored payloads, so save it if you may need them. `original` is the unmasked message, including any tokens in callback URLs. The example shows only two of the headers.',
    sharesFieldsWith: 'deadLetter/getMany',
  },
  'rateLimit/waitForCapacity': {
    usage: `Use it before a request that is not metered. It accepts one item at a time, so put it inside Loop Over Items. Here, **Options > Tenant** affects only Max Share per Tenant, not costs or budgets. ${RATE_LIMITS}`,
    output:
      'The input item, with the field below added. `reservation` is a token for Report Usage.',
  },
  'rateLimit/reportUsage': {
    usage: `Use it after a request that is not metered or has no known price. ${see('Metering', 'metering')}`,
    output:
      "`result` is `ended` (the reservation was settled), `already` (it had been settled before), `noted` (added to the task's reservation), `charged` (there was no reservation), `blocked` (a 429 was reported) or `booked` (only a cost was recorded). With a model or a cost, the item has `cost_usd`, and `replaced_calls` counts the metered requests that this report replaced.",
  },
  'rateLimit/get': {
    usage: RATE_LIMITS,
    output:
      '`open` is false while the rate limit is paused, blocked or warming up. `calls_under_way` counts requests in flight, and `waiting` those that wait for capacity. `limits` has the limits that you entered, and `provider` those that the provider reported. `used.day` is `null` without a daily limit. An unknown name returns `exists: false`.',
  },
  'rateLimit/createOrUpdate': {
    usage: `An update replaces all stored limits, so a limit that you leave out is removed. The limits that were set last apply, including those of a Rate-Limited Chat Model. ${RATE_LIMITS}`,
    output:
      '`result` is `created`, `updated`, or `exists` if the limits were kept. `warm_up_seconds` is how long a new rate limit waits before it admits requests.',
  },
  'rateLimit/pause': {
    usage: `Requests in flight finish. ${PAUSE}`,
    output: 'The new state. The node fails if the rate limit does not exist.',
  },
  'rateLimit/resume': {
    usage: PAUSE,
    output: 'The new state. The node fails if the rate limit does not exist.',
  },
  'group/get': {
    usage: FAN_OUT,
    output:
      'One item per task, with the [fields of Run in Parallel](../run-in-parallel.md#output) except `data`. A task that ended after the group had closed has `late: true`.',
    counts:
      '`state` is `opening`, `open`, `closed` or `unknown`, and `closed_by` says why the group closed. `late` counts tasks that ended afterwards.',
  },
  'group/cancel': {
    usage: `The join task of this group is still sent, or Run in Parallel continues. ${see('Swarms', 'swarms')}`,
    output: `${PASSES_THROUGH} \`recorded\` says whether the group was still open.`,
  },
  'payload/store': {
    usage: `A payload may have up to 1 MiB. ${PAYLOADS}`,
    output:
      '`claim` is the reference to the payload: use it as the **Ref** of a task. A file with a name also has `file_name`.',
  },
  'payload/load': {
    usage: PAYLOADS,
    output:
      'JSON is returned in `payload`, and a file as binary data. For a missing payload, the item has only `claim` and `found: false`.',
  },
  'payload/delete': {
    usage: PAYLOADS,
    output: '`deleted` is false if the payload did not exist, which is not an error.',
  },
  'queue/pause': {
    usage: PAUSE,
    output:
      "`changed` is false if the queue was already paused. `confirmed` says how many of the queue's `triggers` have confirmed the pause.",
  },
  'queue/resume': { usage: PAUSE, output: '`changed` is false if the queue was not paused.' },
  'queue/cancelAll': {
    usage: see('Cancel tasks', 'cancel'),
    output:
      '`queued` is approximate and excludes delayed tasks. It is null if RabbitMQ was not reached, and for one tenant, where `summary` gives an upper bound. `canceled` is false in a dry run.',
  },
  'queue/retryNow': {
    usage: PAUSE,
    output:
      '`released` counts the retries that skip their delay, and `verdicts` counts all retries by outcome. Some retries keep their delay, such as those with a message over 64 KiB. `trial_started` is true if the queue is in an outage and tries its next task at once.',
  },
};

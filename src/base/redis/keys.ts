import { sha256 } from '../core/sha256';
import { WIRE_VERSION } from '../domain/names';
import { HOUR_MS, currentTime } from '../core/time';

/**
 * The names of all Redis keys and channels: `<prefix>:<version>:{<hash tag>}:<name>`. Redis Cluster keeps keys with the
 * same hash tag on one node, so one script can change several tasks of a queue. Queues are identified by `queueId`: see
 * `queueIdOf`.
 */
export class Keys {
  private readonly base: string;
  /** Caches the key prefix of the last queue, because a consumer builds several keys for the same queue per task. */
  private lastQueue: { readonly id: string; readonly base: string } | undefined;

  constructor(readonly prefix: string) {
    this.base = `${prefix}:${WIRE_VERSION}`;
  }

  /** Hash: the record of a task. `taskRecord.ts` lists its fields. */
  readonly task = (queueId: string, key: string) => `${this.ofQueue(queueId)}:task:${short(key)}`;
  /**
   * Sorted set: the unstarted tasks of a key that a trigger has republished. See `setAside.ts`.
   *
   * `shared/setAside.lua` builds the same key name.
   */
  readonly setAside = (queueId: string, key: string) =>
    `${this.ofQueue(queueId)}:aside:${short(key)}`;
  /** SCAN pattern that matches every task record. */
  readonly anyTask = () =>
    `${this.prefix.replace(/[\\*?[\]]/g, '\\$&')}:${WIRE_VERSION}:{*}:task:*`;
  /** Hash: a task's cached LLM responses from earlier attempts. Not under `:task:`, so that `anyTask` skips it. */
  readonly answers = (queueId: string, key: string) =>
    `${this.ofQueue(queueId)}:answers:${short(key)}`;
  /** Hash: a task's journal of steps. `grantLease.lua` derives this key and `answers` from the task's key. */
  readonly steps = (queueId: string, key: string) => `${this.ofQueue(queueId)}:steps:${short(key)}`;
  /** Hash: what has become of a task's dead letters. `shared/deadMarks.lua` describes it, and derives the same name. */
  readonly deadMarks = (queueId: string, key: string) =>
    `${this.ofQueue(queueId)}:dead-marks:${short(key)}`;
  /** Set: holds the remaining IDs of a task's fan-out groups once the task's `child_groups` field is full. */
  readonly furtherGroups = (queueId: string, key: string) =>
    `${this.ofQueue(queueId)}:further-groups:${short(key)}`;
  /**
   * String: a tombstone that makes the consumer drop a delayed message when it arrives. It is set in two cases:
   *
   * - The message's task has ended, and another task has reused its idempotency key.
   * - The message is a retry that has already run early.
   *
   * `shared/duplicates.lua` builds the same key name.
   */
  readonly endedMessage = (queueId: string, messageId: string) =>
    `${this.ofQueue(queueId)}:ended-message:${messageId}`;
  /** String: maps a task ID or `ref` to the keys of the matching tasks. See `idIndex.ts`. */
  idIndex(queueId: string, kind: 'task_id' | 'ref', id: string): string {
    return `${this.ofQueue(queueId)}:${kind === 'ref' ? 'by-ref' : 'by-id'}:${idPart(id)}`;
  }

  /** A hash of a queue's cancellations, and a sorted set of its fields by expiry. See `cancel/store.ts`. */
  cancellations(queueId: string) {
    const cancellations = `${this.ofQueue(queueId)}:cancellations`;
    return { cancellations, expiries: `${cancellations}:expiries` };
  }

  /** Sorted set: the tasks in a state, scored by when they entered it (Unix time in ms). See `relist.ts`. */
  readonly taskList = (queueId: string, state: string) => `${this.ofQueue(queueId)}:list:${state}`;
  /**
   * Sorted set: the tenants in the task lists. The score is when the tenant last had a task listed (Unix time in ms).
   */
  readonly listedTenants = (queueId: string) => `${this.ofQueue(queueId)}:list:tenants`;
  /** The stored inputs of tasks. `shared/inputs.lua` describes them. */
  inputs(queueId: string) {
    const inputs = `${this.ofQueue(queueId)}:inputs`;
    return { inputs, inputOrder: `${inputs}:order` };
  }

  /** Hash: the task counters of a queue. */
  readonly counts = (queueId: string) => `${this.ofQueue(queueId)}:counts`;
  /** The keys that track tasks which RabbitMQ's queue depth does not show. */
  now(queueId: string) {
    const base = this.ofQueue(queueId);
    return {
      /** Hash: each consumer's in-flight tasks, and the failures since the last success. */
      now: `${base}:now`,
      /** Sorted sets of message IDs, scored by due time (Unix time in ms): retries, and other delayed messages. */
      retriesById: `${base}:retrying`,
      heldBack: `${base}:held-back`,
    };
  }

  /** Sorted set: keys of tasks awaiting a retry, scored by due time (Unix time in ms). Past entries are trimmed. */
  readonly retries = (queueId: string) => `${this.ofQueue(queueId)}:retries`;
  /** Two sorted sets of pending retries, by task key and by message ID: see `shared/retries.lua`. */
  retrySets(queueId: string) {
    return { retriesByKey: this.retries(queueId), retriesById: this.now(queueId).retriesById };
  }

  /**
   * String: a copy of a delayed retry message, so that Retry Now can publish it early. Kept until the retry is due.
   * `cancelTask.lua` builds the same key name.
   */
  readonly retryCopy = (queueId: string, messageId: string) =>
    `${this.ofQueue(queueId)}:retry-copy:${messageId}`;
  /** Sorted set: retries that a trigger should publish early, as `<message ID> <cause> <task key>`. */
  readonly releasedRetries = (queueId: string) => `${this.ofQueue(queueId)}:released-retries`;
  /** Channel: announces new members of `releasedRetries`. */
  readonly retriesReleased = (queueId: string) => `${this.releasedRetries(queueId)}-due`;
  /** Hashes: a queue's pause state, and the heartbeats of its triggers. See `controlQueue.lua`. */
  readonly paused = (queueId: string) => `${this.ofQueue(queueId)}:paused`;
  readonly controls = (queueId: string) => `${this.ofQueue(queueId)}:controls`;
  /** Channel: announces Pause, Resume or Retry Now for the queue, and the deletion of its outage record. */
  readonly controlsChanged = (queueId: string) => `${this.controls(queueId)}-changed`;
  /** Hash: the deliveries that were returned to RabbitMQ for a pause or a shutdown. See `handBack.ts`. */
  readonly handedBack = (queueId: string) => `${this.ofQueue(queueId)}:handed-back`;

  /** The keys that `shared/countEnd.lua` updates when a task ends. */
  ends(queueId: string) {
    return {
      waits: this.waits(queueId),
      retriesById: this.now(queueId).retriesById,
      counts: this.counts(queueId),
      minutes: this.queueMinutes(queueId),
    };
  }

  /** Hash: the topology that each trigger of a queue declared last, as JSON. */
  readonly topologies = (queueId: string) => `${this.ofQueue(queueId)}:topologies`;
  /** Hash: the workflows that currently consume a queue, by workflow ID. */
  readonly workflows = (queueId: string) => `${this.ofQueue(queueId)}:workflows`;
  /** Hash: the `WorkerMistake`s of those workflows, as JSON by workflow ID. */
  readonly mistakes = (queueId: string) => `${this.ofQueue(queueId)}:mistakes`;
  /** Hash: what a queue's executions tell its trigger, which empties it. See `signals.ts`. */
  readonly signals = (queueId: string) => `${this.ofQueue(queueId)}:signals`;
  /** String: describes the outage (open circuit breaker) that is throttling a queue's consumer, as JSON. */
  readonly outage = (queueId: string) => `${this.ofQueue(queueId)}:outage`;
  /** String: the queues and exchanges that a trigger needs but cannot declare, as JSON. */
  readonly missingTopology = (queueId: string) => `${this.ofQueue(queueId)}:missing-topology`;
  /** Channel: task outcomes of a queue. Each consumer also has its own channel, with the suffix `:<consumer>`. */
  readonly outcomes = (queueId: string) => `${this.ofQueue(queueId)}:outcomes`;
  /** Channel: keys of tasks that a user has stopped. */
  readonly stops = (queueId: string) => `${this.ofQueue(queueId)}:stops`;
  /** Hash: the `StopState` of each execution of a task that must end. See `cancel/stopRequests.ts`. */
  readonly stopStates = (queueId: string, key: string) =>
    `${this.ofQueue(queueId)}:stop-states:${short(key)}`;
  /** Sorted set and channel: the executions that a trigger has yet to stop, scored by due time (Unix time in ms). */
  readonly dueStops = (queueId: string) => `${this.ofQueue(queueId)}:due-stops`;
  /** Channel: announces that a task has started or ended, to wake other deliveries with the same idempotency key. */
  readonly changedTasks = (queueId: string) => `${this.ofQueue(queueId)}:changed-tasks`;
  /** The keys for a tenant's limits. See `tenantPermits.lua`. */
  tenant(queueId: string, tenant: string) {
    // A tenant named `a:starts` would collide with the `starts` key of tenant `a`. Escape only names that can collide,
    // so that all other tenants keep their released Redis keys.
    const escaped = short(tenant).replace(/:(?=(starts|waiting)$)/, '%3A');
    const name = tenant === escaped && HASHED.test(tenant) ? `%${tenant}` : escaped;
    const base = `${this.ofQueue(queueId)}:tenant:${name}`;
    return {
      /** Sorted set: holder IDs, scored by expiry (Unix time in ms). */
      permits: base,
      /** Sorted set: holder IDs, scored by when their tasks started (Unix time in ms). */
      starts: `${base}:starts`,
      /** Hash: the first waiting task of each process, as `<rank> <expiry in ms>`. */
      waiting: `${base}:waiting`,
    };
  }

  /** Hash and channel: the spent budgets that hold the queue or its tenants. See `queueHolds.lua`. */
  readonly budgetHolds = (queueId: string) => `${this.ofQueue(queueId)}:budget-holds`;
  /** Hash: the same for daily quotas. Release 1.3.0 would report an entry of `budgetHolds` as a budget. */
  readonly quotaHolds = (queueId: string) => `${this.ofQueue(queueId)}:quota-holds`;
  /** Sorted set: the tasks that a budget or quota has held, scored by since when (Unix time in ms). See `heldTasks.ts`. */
  readonly heldTasks = (queueId: string) => `${this.ofQueue(queueId)}:held-tasks`;
  /** `DueSet` and channel: the held tasks that are children, scored by when to cancel them. See `heldChildren.ts`. */
  readonly heldChildren = (queueId: string) => `${this.ofQueue(queueId)}:held-children`;
  /**
   * String: exists while its tenant's limits or a hold keep back a task without a lease. Holds the task's `Owner` as
   * JSON, with `isHeld` for a hold.
   */
  readonly tenantWait = (queueId: string, key: string) =>
    `${this.ofQueue(queueId)}:tenant-wait:${short(key)}`;
  /**
   * Hash: assigns each overflow queue to the tenant or idempotency key whose tasks it holds. See
   * `lendOverflowQueues.lua`.
   */
  readonly overflowQueues = (queueId: string) => `${this.ofQueue(queueId)}:spill-lanes`;
  /** The keys of every conversation script. See `shared/conversation.lua`. */
  conversation(queueId: string, id: string) {
    const conversation = `${this.ofQueue(queueId)}:conversation:${id}`;
    return {
      conversation,
      dueSet: this.dueConversations(queueId),
      mailbox: `${conversation}:mailbox`,
      heldBack: this.now(queueId).heldBack,
    };
  }

  /** Sorted set: conversations, scored by their next check (Unix time in ms). */
  readonly dueConversations = (queueId: string) => `${this.ofQueue(queueId)}:conversations`;
  /** Sorted set: a conversation's pending messages, scored by sending time. */
  readonly mailbox = (queueId: string, id: string) => this.conversation(queueId, id).mailbox;
  /** Hash: one message of a conversation. The Lua scripts derive this name too. */
  readonly message = (queueId: string, name: string) => `${this.ofQueue(queueId)}:message:${name}`;
  /** String: the name of the latest conversation message with the given idempotency key. */
  readonly messageIndex = (queueId: string, key: string) =>
    `${this.ofQueue(queueId)}:message-key:${short(key)}`;
  /** Sorted set: the conversations with a given chat ID, scored by expiry (Unix time in ms). */
  readonly chatIndex = (queueId: string, chat: string) =>
    `${this.ofQueue(queueId)}:chat:${short(chat)}`;
  /** Set: keys of tasks that reported an outcome after a Wait node. A trigger still has to process these outcomes. */
  readonly pendingOutcomes = (queueId: string) => `${this.ofQueue(queueId)}:pending-outcomes`;
  /** Sorted set: tasks paused at a Wait node, scored by their next check (Unix time in ms). */
  readonly waits = (queueId: string) => `${this.ofQueue(queueId)}:waits`;
  /**
   * Sorted set: fan-out groups to check for completion. The score is the time of the next check (Unix time in ms).
   *
   * A group is normally listed under the queue that receives its join task. If an execution waits for the group
   * instead, `queueId` is the ID of the n8n installation.
   */
  readonly joins = (queueId: string) => `${this.ofQueue(queueId)}:joins`;
  /**
   * Sorted set: an installation's suspended executions and the groups they wait for. Each execution is polled in case a
   * user has stopped it; the score is the time of the next poll (Unix time in ms).
   */
  readonly suspended = (installationId: string) => `${this.ofQueue(installationId)}:suspended`;
  /** Channel: announces groups of child tasks whose join task is ready to be sent. */
  readonly joinsDue = (queueId: string) => `${this.ofQueue(queueId)}:joins-due`;
  /**
   * Sorted set: full n8n workers, scored by expiry. A worker is full when it has no free concurrency slot and all its
   * executions are waiting for child tasks.
   */
  readonly fullWorkers = (installation: string) =>
    `${this.base}:{workers|${short(installation)}}:full-workers`;
  /** Hash: the executions that keep an n8n slot while they wait. `shared/waiterEntries.lua` describes the fields. */
  readonly waiters = (installation: string) =>
    `${this.base}:{workers|${short(installation)}}:waiters`;
  /** Sorted set: pending callbacks. `shared/callbackIndex.lua` describes the scores. */
  readonly callbacks = (queueId: string) => `${this.ofQueue(queueId)}:callbacks`;
  /**
   * Channel: announces that a callback is due. `scheduleCallbacks.lua` also builds this name and the `callbacks` key.
   */
  readonly callbacksDue = (queueId: string) => `${this.callbacks(queueId)}-due`;
  /**
   * String: exists if the queue has had pending callbacks. Its name is also the prefix of all keys in the callback
   * index. See `shared/callbackIndex.lua`.
   */
  readonly callbackIndex = (queueId: string) => `${this.ofQueue(queueId)}:callback-index`;
  /**
   * Sorted set: callback recipients that are waiting for a follow-up task to end. Fan Out and Hand Off create such
   * tasks. The score is the time of the next check (Unix time in ms).
   */
  readonly callbackFollowers = (queueId: string) => `${this.ofQueue(queueId)}:callback-followers`;
  /**
   * Channel: announces new members of the `callbackFollowers` set. `scheduleCallbacks.lua` also builds the names of
   * this channel and that set.
   */
  readonly callbackFollowersDue = (queueId: string) => `${this.callbackFollowers(queueId)}-due`;
  /** String: exists while callbacks to a URL origin are paused because the server asked the sender to back off. */
  readonly receiverPause = (origin: string) => `${this.base}:{receiver|${short(origin)}}:pause`;
  /** The index of a dead-letter queue. `DeadLetterIndex` describes it. */
  deadLetters(queueId: string) {
    const base = `${this.ofQueue(queueId)}:dead-letters`;
    return {
      /** Sorted set: dead-letter IDs, scored by the time of the failure (Unix time in ms). */
      order: base,
      /** Hashes: the summary and the full content of each dead letter, by ID. */
      summaries: `${base}:summaries`,
      contents: `${base}:contents`,
      /** String: exists while a process is scanning the dead-letter queue. */
      reader: `${base}:reader`,
    };
  }

  /** Hash: per-minute task counters of a queue, with one key per hour. */
  readonly queueMinutes = (queueId: string, now = currentTime()) =>
    `${this.ofQueue(queueId)}:minutes:${Math.floor(now / HOUR_MS)}`;

  /** The hashes of a fan-out group. All but the first are keyed by child index. */
  groupKeys(id: string) {
    const base = `${this.base}:{group|${short(id)}}:group`;
    return {
      /** The record of the group. `groupRecord.ts` lists its fields. */
      group: base,
      /**
       * Each `RegisteredChild` (JSON). Also `tasks:<index>` (see `admitChild.lua`), `usage:<index>` (see
       * `addNestedUsage.lua`), `marks:<n>` (see `shared/marks.lua`), and `replaying:<index>` and `replayed:<index>`
       * (see `shared/replays.lua`), and `late:<index>` and `dead:<index>` (see `endChild.lua`).
       */
      children: `${base}:children`,
      /** The messages that have not been published yet. */
      unpublished: `${base}:unpublished`,
      /** Each `ChildCompletion` (JSON), prefixed with `!` if the child ended after the group had closed. */
      completions: `${base}:completions`,
      /** Each child's result (JSON). Also `data:<index>` (see `groups/sentData.ts`) and `late:<index>`. */
      results: `${base}:results`,
    };
  }

  /** `groupKeys` as a list. */
  group(id: string): readonly string[] {
    return Object.values(this.groupKeys(id));
  }

  /** Hash: the runs of a list that a later run may continue. See `reruns/runLog.ts`. */
  readonly listRuns = (list: string) => `${this.base}:{list|${list}}:runs`;

  /** The keys of every rate limit script. `shared/window.lua` describes their contents. */
  rateLimitKeys(name: string) {
    const base = this.ofRateLimit(name);
    return {
      /** Hash: the configuration and state. */
      limiter: base,
      /** Hash: the usage counters and reservation records. */
      counters: `${base}:counters`,
      /** Sorted set: time buckets (cells), scored by when they leave the sliding window. */
      window: `${base}:window`,
      /** Sorted set: reservation IDs, scored by when their lease ends or their record is deleted. */
      expiries: `${base}:expiries`,
      /** Sorted set: waiting requests, in queue order. */
      waiters: `${base}:waiters`,
    };
  }

  /** `rateLimitKeys` as a list. */
  rateLimit(name: string): readonly string[] {
    return Object.values(this.rateLimitKeys(name));
  }

  /** Hash: the statistics counters of a rate limit. The Lua scripts derive this name too. */
  readonly rateLimitCounts = (name: string) => `${this.ofRateLimit(name)}:counts`;
  /** String: a hash that identifies the gateway which first used an automatic rate limit. See `gateways.ts`. */
  readonly rateLimitGateway = (name: string) => `${this.ofRateLimit(name)}:gateway`;
  /** Hash: per-minute request and token counters of a rate limit, with one key per hour. */
  readonly rateLimitMinutes = (name: string, now = currentTime()) =>
    `${this.ofRateLimit(name)}:minutes:${Math.floor(now / HOUR_MS)}`;
  /** Hash: the observed response lengths for one kind of LLM request. */
  readonly learned = (name: string, kind: string) =>
    `${this.ofRateLimit(name)}:learned:${short(kind)}`;
  /** Set: names of all rate limits. */
  readonly rateLimits = () => `${this.base}:rate-limits`;

  /** Set: names of the rate limits that a queue's tasks have used in the last month. */
  readonly queueRateLimits = (queueId: string) => `${this.ofQueue(queueId)}:rate-limits`;
  /** String: exists while any of a queue's tasks is waiting for the given rate limit. */
  readonly rateLimitWait = (queueId: string, name: string) =>
    `${this.ofQueue(queueId)}:rate-limit-wait:${short(name)}`;
  /**
   * Set: names of the rate limits that a workflow has used. Unlike `queueRateLimits`, it is ambiguous if two n8n
   * installations share a Redis, because they may use the same workflow ID.
   */
  readonly workflowRateLimits = (workflowId: string) =>
    `${this.base}:{workflow|${short(workflowId)}}:rate-limits`;
  /** Set: the rate limits on which a model node has set limits, each as JSON with the node's setup at that time. */
  readonly nodeRateLimits = (nodeId: string) => `${this.base}:{node|${short(nodeId)}}:rate-limits`;

  /** Hash: all queues, keyed by `queueId`. */
  readonly queues = () => `${this.base}:queues`;
  /** Hash: the last consumer heartbeat of each queue (Unix time in ms); negative if the consumer has stopped. */
  readonly queueReports = () => `${this.base}:queue-reports`;
  /** Hash: for each task queue with lane queues (`<queue>.lane.<n>`), the highest number of them that it has had. */
  readonly lanes = () => `${this.base}:lanes`;
  /** Hash: names of RabbitMQ clusters. */
  readonly clusters = () => `${this.base}:clusters`;
  /**
   * The keys for the costs and budgets of a day (`2026-12-24`) or a month (`2026-12`). See `recordCosts.lua`. All
   * periods share a hash tag, so that a single script can check and update every budget.
   */
  costs(period: string) {
    const base = `${this.base}:{costs}:costs:${period}`;
    return {
      /** Hash: LLM usage in total, and by queue, workflow and model. */
      usage: base,
      /** Sorted sets: cost by tenant, by task, and by budget. */
      tenants: `${base}:tenants`,
      tasks: `${base}:tasks`,
      budgets: `${base}:budgets`,
      /** Hash: the limit of each budget that was checked in this period. */
      limits: `${base}:limits`,
      /**
       * Hash: budgets that have rejected a request, with their limit at the time. Such a budget counts as exhausted
       * until its limit is raised.
       */
      refused: `${base}:refused`,
      /** Sorted set: cost reservations of in-flight LLM requests, scored by expiry (Unix time in ms). */
      running: `${base}:running`,
      /** Hash: the total reserved cost per budget. */
      sums: `${base}:sums`,
      /** Sorted set: budgets that have a limit, scored by the fraction used. */
      shares: `${base}:shares`,
      /** Hash: when each budget's day or month ends (Unix time in ms). Without an entry, it ends at midnight UTC. */
      ends: `${base}:ends`,
      /** Sorted sets that count each tenant's requests: unpriced requests, and requests with an estimated cost. */
      unpricedTenants: `${base}:unpriced-tenants`,
      estimatedTenants: `${base}:estimated-tenants`,
    };
  }

  /** Hash: a swarm's ledger, with its cost, cost limit and groups. See `updateSwarm.lua` and `indexGroup.lua`. */
  readonly swarm = (id: string) => `${this.base}:{swarm|${short(id)}}:swarm`;
  /** Sorted sets, scored by fan-out time (Unix time in ms): recent swarms, and their open top-level groups. */
  readonly swarms = () => `${this.base}:{swarms}:recent`;
  readonly openSwarms = () => `${this.base}:{swarms}:open`;

  /** Hash: all-time LLM usage by queue and model, for metrics. */
  readonly costTotals = () => `${this.base}:{costs}:totals`;

  /** The keys that track in-flight LLM requests. */
  inFlightRequests() {
    const base = `${this.base}:{costs}:in-flight`;
    return {
      /** Sorted set: request IDs, scored by heartbeat expiry (Unix time in ms). */
      inFlight: base,
      /** Hash: the estimated cost of each request. */
      estimates: `${base}:estimates`,
    };
  }

  /**
   * String: marks an LLM request as charged at its estimated cost. This happens if the process dies during the request.
   * With `task`, the marker applies to that task's costs. Without `task`, it applies to the daily costs.
   */
  costEstimate(id: string, task?: { queueId: string; key: string }): string {
    return task
      ? `${this.ofQueue(task.queueId)}:cost-estimate:${id}:${short(task.key)}`
      : `${this.base}:{costs}:cost-estimate:${id}`;
  }

  /** Sorted set: the time zones used for recording costs. The score is when a zone was last used (Unix time in ms). */
  readonly costTimeZones = () => `${this.base}:{costs}:time-zones`;

  /** Hash: the price list that an operator has loaded. */
  readonly priceList = () => `${this.base}:price-list`;
  /** Hash: the costs that an LLM gateway has reported, by model. */
  readonly gateway = (urlHash: string) => `${this.base}:gateway:${urlHash}`;
  /** String: the listed model that last responded under a deployment's or alias's name. See `aliases.ts`. */
  readonly alias = (hash: string) => `${this.base}:alias:${hash}`;
  /** Hash: like the ledger of a swarm, for what only its budget counts: see `PaidCall.assumed`. */
  readonly assumedOfSwarm = (swarm: string) => `${this.base}:assumed-cost:{${swarm}}`;

  /**
   * Hash: records which daily costs have been added to the monthly totals, and which were lost. See `surveyDays.lua`.
   */
  readonly costHistory = () => `${this.base}:{costs}:history`;

  /** Hash: a stored payload. */
  readonly claim = (id: string) => `${this.base}:{${id}}:claim`;
  /** Hash: a `FolderEntry` for each folder in a file store, by the ID of its payload. See `fileSweep.ts`. */
  readonly fileFolders = () => `${this.base}:{files}:folders`;
  /** Sorted set: the folders of one installation, scored by their next check (Unix time in ms). */
  readonly fileChecks = (installation: string) =>
    `${this.base}:{files}:checks:${short(installation)}`;
  /** Set: the tasks, groups and payloads that an AI agent has created through its tools. */
  readonly created = (creator: string) => `${this.base}:{${short(creator)}}:created`;
  /** String: the samples of one owner for one queue or exchange, as JSON. See `samples.ts`. */
  readonly samples = (id: string) => `${this.base}:{samples|${id}}:samples`;
  /** String: exists until a trigger settles a task of the HTTP API (see `accepted.ts`). The queue may have no ID yet. */
  readonly accepted = (queue: string, key: string, vhost: string) =>
    `${this.base}:accepted:${short(JSON.stringify([vhost, queue, key]))}`;
  /** Hash: how often the sub-workflows of an execution have sent the same thing. See `occurrences.ts`. */
  readonly occurrences = (execution: string) => `${this.base}:occurrences:${execution}`;
  /** String: where the dashboard of a virtual host can be opened, as JSON. See `dashboardUrl.ts`. */
  readonly dashboard = (vhost: string) => `${this.base}:dashboard:${short(vhost)}`;
  /** Stream: the audit log. */
  readonly acts = () => `${this.base}:acts`;
  /** Sorted set of warnings, scored by expiry. Each warning names an internal n8n API that a running process lacks. */
  readonly missingInternals = () => `${this.base}:missing-internals`;
  /** Hash: for each trigger that failed to start, the reason. */
  readonly startFailures = () => `${this.base}:start-failures`;
  /** These keys track whether executions are successfully resumed after Run in Parallel. See `resumeHealth.lua`. */
  readonly resumeHealth = (part: 'resumers' | 'unattended' | 'failures' | 'cause') =>
    `${this.base}:{resumes}:${part}`;
  /** Hash: the secrets that sign messages and delivery tokens. */
  readonly signingKeys = () => `${this.base}:signing-keys`;
  /** Hash: the alerts of a monitor. */
  readonly alerts = (monitor: string) => `${this.base}:{monitor|${short(monitor)}}:alerts`;
  /** Hash: a monitor's alerts, if another installation already owns the `alerts` key. See `exchangeAlerts.lua`. */
  readonly alertsOf = (monitor: string, installation: string) =>
    `${this.alerts(monitor)}:${short(installation)}`;

  private ofQueue(queueId: string): string {
    if (this.lastQueue?.id !== queueId)
      this.lastQueue = { id: queueId, base: `${this.base}:{${short(queueId)}}` };
    return this.lastQueue.base;
  }

  private ofRateLimit(name: string): string {
    return `${this.base}:{rate-limit|${short(name)}}:rate-limit`;
  }
}

/** Maximum length of a user-supplied part of a key, in characters. Longer parts are replaced by their hash. */
const MAX_PART = 200;
const HASHED = /^sha256-[0-9a-f]{64}$/;

/** Makes a string safe as part of a key. Braces are escaped, because `}` would end the Cluster hash tag early. */
function short(part: string): string {
  const safe = /[%{}]/.test(part) ? part.replace(/[%{}]/g, encodeURIComponent) : part;
  return safe.length > MAX_PART ? `sha256-${sha256(part)}` : safe;
}

/** Hashes a task ID or `ref` to 128 bits. A `ref` may be a URL with a secret, which must not appear in a key name. */
export const idPart = (id: string): string => sha256(id).slice(0, 32);

/**
 * Returns the ID of a queue. It includes the RabbitMQ cluster and virtual host, so that queues with the same name do
 * not share task records in one Redis.
 */
export function queueIdOf(cluster: string, vhost: string, queue: string): string {
  return [cluster, vhost, queue].map((part) => part.replaceAll('|', '%7C')).join('|');
}

/** Extracts the queue name and virtual host from an ID built by `queueIdOf`. */
export function parseQueueId(queueId: string): { readonly queue: string; readonly vhost: string } {
  const [, vhost = '', queue = ''] = queueId.split('|').map((part) => part.replaceAll('%7C', '|'));
  return { queue, vhost };
}

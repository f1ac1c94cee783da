import { WIRE_VERSION } from '../domain/names';
import { HOUR_MS, currentTime } from '../core/time';
import { sha256 } from '../core/json';

/**
 * All keys and channels in Redis: `<prefix>:<version>:{<tag>}:<what>`. Redis Cluster keeps keys with the same tag on
 * one node, so one script can change several tasks of a queue. A queue is named by its `queueId`: see `queueIdOf`.
 */
export class Keys {
  private readonly base: string;
  /** A consumer asks for the same queue several times per task. */
  private lastQueue: { readonly id: string; readonly base: string } | undefined;

  constructor(readonly prefix: string) {
    this.base = `${prefix}:${WIRE_VERSION}`;
  }

  /** Hash: the record of a task. `taskRecord.ts` lists its fields. */
  readonly task = (queueId: string, key: string) => `${this.ofQueue(queueId)}:task:${short(key)}`;
  /** Pattern of the keys of all tasks. */
  readonly anyTask = () =>
    `${this.prefix.replace(/[\\*?[\]]/g, '\\$&')}:${WIRE_VERSION}:{*}:task:*`;
  /** Hash: what models answered in earlier attempts of a task. Not below `:task:`, where `anyTask` finds tasks only. */
  readonly answers = (queueId: string, key: string) =>
    `${this.ofQueue(queueId)}:answers:${short(key)}`;
  /** Set: the groups of a task that its record has no room for. */
  readonly furtherGroups = (queueId: string, key: string) =>
    `${this.ofQueue(queueId)}:further-groups:${short(key)}`;
  /**
   * Text: marks a retry or wait-limit message whose task has ended and whose key was reused, or a retry message whose
   * copy is settled. `shared/duplicates.lua` derives this name itself.
   */
  readonly endedMessage = (queueId: string, messageId: string) =>
    `${this.ofQueue(queueId)}:ended-message:${messageId}`;
  /** Text: the keys of the tasks that have a task ID or ref. `idIndex.ts` describes it. */
  idIndex(queueId: string, kind: 'task_id' | 'ref', id: string): string {
    return `${this.ofQueue(queueId)}:${kind === 'ref' ? 'by-ref' : 'by-id'}:${idPart(id)}`;
  }

  /** Sorted set: the tasks in a state, by the time at which they entered it (ms since 1970). See `relist.ts`. */
  readonly taskList = (queueId: string, state: string) => `${this.ofQueue(queueId)}:list:${state}`;
  /** Sorted set: the tenants of listed tasks, by their last task (ms since 1970). */
  readonly listedTenants = (queueId: string) => `${this.ofQueue(queueId)}:list:tenants`;
  /** The stored inputs of tasks. `shared/inputs.lua` describes them. */
  inputs(queueId: string): readonly [hash: string, order: string] {
    const base = `${this.ofQueue(queueId)}:inputs`;
    return [base, `${base}:order`];
  }

  /** Hash: counts of the tasks of a queue. */
  readonly counts = (queueId: string) => `${this.ofQueue(queueId)}:counts`;
  /**
   * Where the tasks of a queue are that RabbitMQ does not show. A hash: what each consumer has in flight, and the failures
   * since the last success. Sorted sets of messages by their return (ms since 1970): retries, then others.
   */
  now(queueId: string): readonly string[] {
    return ['now', 'retrying', 'held-back'].map((part) => `${this.ofQueue(queueId)}:${part}`);
  }

  /** Sorted set: keys of the tasks that wait for a retry, by its due time (ms since 1970). Due entries are trimmed. */
  readonly retries = (queueId: string) => `${this.ofQueue(queueId)}:retries`;
  /** The sets of `shared/retries.lua`. `cancelTask.lua` derives their names, and that of a copy. */
  retrySets(queueId: string): readonly [byKey: string, byMessageId: string] {
    const [, byMessageId = ''] = this.now(queueId);
    return [this.retries(queueId), byMessageId];
  }

  /** Text: the copy of a retry message for Retry Now, until the retry is due. */
  readonly retryCopy = (queueId: string, messageId: string) =>
    `${this.ofQueue(queueId)}:retry-copy:${messageId}`;
  /** Sorted set: retries whose copies a trigger has yet to publish, as `<message ID> <cause> <task key>`. */
  readonly releasedRetries = (queueId: string) => `${this.ofQueue(queueId)}:released-retries`;
  /** Channel: that set has new members. */
  readonly retriesReleased = (queueId: string) => `${this.releasedRetries(queueId)}-due`;
  /** Hashes: the pause of a queue, and the heartbeats of its triggers. `controlQueue.lua` describes them. */
  readonly paused = (queueId: string) => `${this.ofQueue(queueId)}:paused`;
  readonly controls = (queueId: string) => `${this.ofQueue(queueId)}:controls`;
  /** Channel: Pause, Resume or Retry Now was used. */
  readonly controlsChanged = (queueId: string) => `${this.controls(queueId)}-changed`;
  /** Hash: the deliveries that a pause has returned to RabbitMQ. `handBack.ts` describes it. */
  readonly handedBack = (queueId: string) => `${this.ofQueue(queueId)}:handed-back`;

  /** The keys of `shared/countEnd.lua`. */
  ends(queueId: string): readonly string[] {
    const [, retrying = ''] = this.now(queueId);
    return [this.waits(queueId), retrying, this.counts(queueId), this.queueMinutes(queueId)];
  }

  /** Hash: the topology that each trigger of a queue declared last, as JSON. */
  readonly topologies = (queueId: string) => `${this.ofQueue(queueId)}:topologies`;
  /** Hash: the workflows that consume a queue now, by id. */
  readonly workflows = (queueId: string) => `${this.ofQueue(queueId)}:workflows`;
  /** Text: the outage that slows the consumer of a queue down, as JSON. */
  readonly outage = (queueId: string) => `${this.ofQueue(queueId)}:outage`;
  /** Text: the queues and exchanges that a trigger of the queue needs and cannot declare, as JSON. */
  readonly missingTopology = (queueId: string) => `${this.ofQueue(queueId)}:missing-topology`;
  /** Channel: outcomes of the tasks of a queue. Each consumer has one more, with `:<consumer>` at its end. */
  readonly outcomes = (queueId: string) => `${this.ofQueue(queueId)}:outcomes`;
  /** Channel: keys of tasks that a person stopped. */
  readonly stops = (queueId: string) => `${this.ofQueue(queueId)}:stops`;
  /** Channel: keys of task hashes whose task has ended or begun while others waited for it. */
  readonly changedTasks = (queueId: string) => `${this.ofQueue(queueId)}:changed-tasks`;
  /** What `tenantPermits.lua` knows about a tenant: its permits, its starts, and who waits. */
  tenant(queueId: string, tenant: string): readonly [string, string, string] {
    // Only what could collide is escaped, so that the permits are shared with processes of version 1.1.
    const escaped = short(tenant).replace(/:(?=(starts|waiting)$)/, '%3A');
    const name = tenant === escaped && HASHED.test(tenant) ? `%${tenant}` : escaped;
    const base = `${this.ofQueue(queueId)}:tenant:${name}`;
    return [base, `${base}:starts`, `${base}:waiting`];
  }

  /** Text: exists while a task without a lease waits for the limits of its tenant. */
  readonly tenantWait = (queueId: string, key: string) =>
    `${this.ofQueue(queueId)}:tenant-wait:${short(key)}`;
  /** Hash: which backlog uses each spill lane. `lendSpillLanes.lua` describes it. */
  readonly spillLanes = (queueId: string) => `${this.ofQueue(queueId)}:spill-lanes`;
  /** The keys of every conversation script: the conversation (hash; see `shared/conversation.lua`) and the due set. */
  conversation(queueId: string, id: string): readonly [hash: string, dueSet: string] {
    return [`${this.ofQueue(queueId)}:conversation:${id}`, this.dueConversations(queueId)];
  }

  /** Sorted set: conversations by the time at which they are looked at next (ms since 1970). */
  readonly dueConversations = (queueId: string) => `${this.ofQueue(queueId)}:conversations`;
  /** Sorted set: the waiting messages of a conversation by their time of sending. Its scripts derive this name. */
  readonly mailbox = (queueId: string, id: string) =>
    `${this.conversation(queueId, id)[0]}:mailbox`;
  /** Hash: a message of a conversation. Its scripts derive this name, too. */
  readonly message = (queueId: string, name: string) => `${this.ofQueue(queueId)}:message:${name}`;
  /** String: the name of the last message that had a key. */
  readonly messageIndex = (queueId: string, key: string) =>
    `${this.ofQueue(queueId)}:message-key:${short(key)}`;
  /** Sorted set: the conversations that have a chat ID, by their expiry (ms since 1970). */
  readonly chatIndex = (queueId: string, chat: string) =>
    `${this.ofQueue(queueId)}:chat:${short(chat)}`;
  /** Set: keys of tasks at a Wait node whose outcome was reported and is not settled yet. */
  readonly pendingOutcomes = (queueId: string) => `${this.ofQueue(queueId)}:pending-outcomes`;
  /** Sorted set: tasks at a Wait node, by the time of their next check (ms since 1970). */
  readonly waits = (queueId: string) => `${this.ofQueue(queueId)}:waits`;
  /**
   * Sorted set: groups whose join goes to this queue, or for which executions of this installation wait, by the time of
   * their next check (ms since 1970).
   */
  readonly joins = (queueId: string) => `${this.ofQueue(queueId)}:joins`;
  /** Sorted set: the groups of each suspended execution of an installation, by the next check for a stop (ms since 1970). */
  readonly suspended = (installationId: string) => `${this.ofQueue(installationId)}:suspended`;
  /** Channel: groups whose join is due. */
  readonly joinsDue = (queueId: string) => `${this.ofQueue(queueId)}:joins-due`;
  /** Sorted set: workers whose slots are all held by executions that wait in place, by the expiry of their report. */
  readonly fullWorkers = (installation: string) =>
    `${this.base}:{workers|${short(installation)}}:full-workers`;
  /** Sorted set: pending callbacks. `shared/callbackIndex.lua` describes the scores. */
  readonly callbacks = (queueId: string) => `${this.ofQueue(queueId)}:callbacks`;
  /** Channel: a callback is due. `scheduleCallbacks.lua` derives both names itself. */
  readonly callbacksDue = (queueId: string) => `${this.callbacks(queueId)}-due`;
  /** Text: exists once callbacks were pending. Also the prefix of the keys of their index, which its scripts derive. */
  readonly callbackIndex = (queueId: string) => `${this.ofQueue(queueId)}:callback-index`;
  /** Sorted set: recipients that wait for the successor of a task, by their next check (ms since 1970). */
  readonly callbackFollowers = (queueId: string) => `${this.ofQueue(queueId)}:callback-followers`;
  /** Channel: there is a new follower. `scheduleCallbacks.lua` derives these two names as well. */
  readonly callbackFollowersDue = (queueId: string) => `${this.callbackFollowers(queueId)}-due`;
  /** Text: exists while a receiver of callbacks has asked to wait. */
  readonly receiverPause = (origin: string) => `${this.base}:{receiver|${short(origin)}}:pause`;
  /** The index of a dead-letter queue. `DeadLetterIndex` describes it. */
  deadLetters(queueId: string) {
    const base = `${this.ofQueue(queueId)}:dead-letters`;
    return {
      /** Sorted set: ids by the time of the failure (ms since 1970). */
      order: base,
      /** Hashes by id. */
      summaries: `${base}:summaries`,
      contents: `${base}:contents`,
      /** Text: the process that takes messages from the queue now. */
      reader: `${base}:reader`,
    };
  }

  /** Hash: what happened to the tasks of a queue in each minute of an hour. */
  readonly queueMinutes = (queueId: string, now = currentTime()) =>
    `${this.ofQueue(queueId)}:minutes:${Math.floor(now / HOUR_MS)}`;

  /**
   * The keys of every group script: the group, its children, those not published yet, their ends, and their results.
   * All hashes.
   */
  group(id: string): readonly string[] {
    const base = `${this.base}:{group|${short(id)}}:group`;
    return [
      base,
      ...['children', 'unpublished', 'completions', 'results'].map((part) => `${base}:${part}`),
    ];
  }

  /**
   * The keys of every rate limit script: the rate limit and its counters (hashes), then sorted sets: when charges leave
   * the window, when reservations expire, and who waits.
   */
  rateLimit(name: string): readonly string[] {
    const base = this.ofRateLimit(name);
    return [
      base,
      ...['counters', 'window', 'expiries', 'waiters'].map((part) => `${base}:${part}`),
    ];
  }

  /** Hash: counts of a rate limit. Its scripts derive this name themselves. */
  readonly rateLimitCounts = (name: string) => `${this.ofRateLimit(name)}:counts`;
  /** The same for the calls of a rate limit. */
  readonly rateLimitMinutes = (name: string, now = currentTime()) =>
    `${this.ofRateLimit(name)}:minutes:${Math.floor(now / HOUR_MS)}`;
  /** Hash: how long the answers to one kind of call were. */
  readonly learned = (name: string, kind: string) =>
    `${this.ofRateLimit(name)}:learned:${short(kind)}`;
  /** Set: names of all rate limits. */
  readonly rateLimits = () => `${this.base}:rate-limits`;

  /** Set: names of the rate limits that models used in the last month, in executions of the tasks of a queue. */
  readonly queueRateLimits = (queueId: string) => `${this.ofQueue(queueId)}:rate-limits`;
  /** Text: exists while executions of the tasks of a queue wait for a rate limit. */
  readonly rateLimitWait = (queueId: string, name: string) =>
    `${this.ofQueue(queueId)}:rate-limit-wait:${short(name)}`;
  /**
   * Set: the same for a workflow, as version 1.0 knows it. Workflows of two installations that share a Redis may have
   * the same id.
   */
  readonly workflowRateLimits = (workflowId: string) =>
    `${this.base}:{workflow|${short(workflowId)}}:rate-limits`;

  /** Hash: all queues by `queueId`. */
  readonly queues = () => `${this.base}:queues`;
  /**
   * Hash: when a consumer of each queue last reported that it consumes it (ms since 1970); negative when it has ended.
   */
  readonly queueReports = () => `${this.base}:queue-reports`;
  /** Hash: the highest number of lanes of each queue that has lanes. */
  readonly lanes = () => `${this.base}:lanes`;
  /** Hash: names of RabbitMQ clusters. */
  readonly clusters = () => `${this.base}:clusters`;
  /**
   * The costs and budgets of a day (`2026-12-24`) or a month (`2026-12`). `recordCosts.lua` describes them. All periods
   * share a hash tag, so that one script checks and counts all budgets.
   */
  costs(period: string) {
    const base = `${this.base}:{costs}:costs:${period}`;
    return {
      /** Hash: usage of all calls, and by queue, workflow and model. */
      usage: base,
      /** Sorted sets: cost by tenant, by task, and by budget. */
      tenants: `${base}:tenants`,
      tasks: `${base}:tasks`,
      budgets: `${base}:budgets`,
      /** Hash: the limits of the budgets that were checked this day. */
      limits: `${base}:limits`,
      /** Hash: the limit at which a budget has refused a call, so that it counts as used up until its limit is raised. */
      refused: `${base}:refused`,
      /** Sorted set: what running calls may cost, by the time at which they are given up (ms since 1970). */
      running: `${base}:running`,
      /** Hash: the sums of that by budget. */
      sums: `${base}:sums`,
      /** Sorted set: the used part of each budget that has a limit. */
      shares: `${base}:shares`,
      /** Hash: when the period ends for each budget, ms since 1970. A budget without an entry follows UTC. */
      ends: `${base}:ends`,
      /** Sorted sets: by tenant, how many requests had no price, and how many had an estimated cost. */
      unpricedTenants: `${base}:unpriced-tenants`,
      estimatedTenants: `${base}:estimated-tenants`,
    };
  }

  /** Hash: the ledger of a swarm. `updateSwarm.lua` and `indexGroup.lua` describe it. */
  readonly swarm = (id: string) => `${this.base}:{swarm|${short(id)}}:swarm`;
  /** Sorted sets by the time of the fan-out (ms since 1970): the latest swarms, and the open groups of their roots. */
  readonly swarms = () => `${this.base}:{swarms}:recent`;
  readonly openSwarms = () => `${this.base}:{swarms}:open`;

  /** Hash: usage by queue and model since the beginning, for metrics. */
  readonly costTotals = () => `${this.base}:{costs}:totals`;

  /** LLM requests in flight. Sorted set: their IDs, by the expiry of their heartbeat. Hash: their estimates. */
  inFlightRequests(): [ids: string, estimates: string] {
    const ids = `${this.base}:{costs}:in-flight`;
    return [ids, `${ids}:estimates`];
  }

  /** String: whether the estimate of an abandoned request is booked, for its day or for the tasks of a queue. */
  costEstimate(id: string, task?: { queueId: string; key: string }): string {
    return task
      ? `${this.ofQueue(task.queueId)}:cost-estimate:${id}:${short(task.key)}`
      : `${this.base}:{costs}:cost-estimate:${id}`;
  }

  /** Sorted set: the time zones in which costs are booked, by their last request (ms since 1970). */
  readonly costTimeZones = () => `${this.base}:{costs}:time-zones`;

  /** Hash: the price list that an operator has loaded. */
  readonly priceList = () => `${this.base}:price-list`;
  /** Hash: the costs that a gateway has stated, by model. */
  readonly gateway = (urlHash: string) => `${this.base}:gateway:${urlHash}`;

  /** Hash: which days of costs are rolled up into their month, or lost. `surveyDays.lua` describes it. */
  readonly costHistory = () => `${this.base}:{costs}:history`;

  /** Hash: a stored payload. */
  readonly claim = (id: string) => `${this.base}:{${id}}:claim`;
  /** Set: what the tools of an AI agent created. */
  readonly created = (creator: string) => `${this.base}:{${short(creator)}}:created`;
  /** Stream: the audit log. */
  readonly acts = () => `${this.base}:acts`;
  /** Sorted set: internals that running n8n processes lack, by the expiry of the report. */
  readonly missingInternals = () => `${this.base}:missing-internals`;
  /** Hash: why triggers have not started, by trigger. */
  readonly startFailures = () => `${this.base}:start-failures`;
  /** Whether executions at Run in Parallel are being resumed. `resumeHealth.lua` describes the keys. */
  readonly resumeHealth = (part: 'resumers' | 'unattended' | 'failures' | 'cause') =>
    `${this.base}:{resumes}:${part}`;
  /** Hash: secrets that sign messages and deliveries. */
  readonly signingKeys = () => `${this.base}:signing-keys`;
  /** Hash: the alerts of a monitor. */
  readonly alerts = (monitor: string) => `${this.base}:{monitor|${short(monitor)}}:alerts`;
  /** The same, if another installation has that one. `exchangeAlerts.lua` decides. */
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

/** Longest part of a key that comes from outside, in characters. Longer ones are replaced by their hash. */
const MAX_PART = 200;
const HASHED = /^sha256-[0-9a-f]{64}$/;

/** Encodes braces, because a closing one would end the hash tag early. */
function short(part: string): string {
  const safe = /[%{}]/.test(part) ? part.replace(/[%{}]/g, encodeURIComponent) : part;
  return safe.length > MAX_PART ? `sha256-${sha256(part)}` : safe;
}

/** A ref may be a URL with a secret, which must not appear in the name of a key. 128 bits exclude collisions. */
const idPart = (id: string): string => sha256(id).slice(0, 32);

/**
 * Names a queue. Queues with the same name in two virtual hosts, or in two clusters, must not share tasks in one Redis.
 */
export function queueIdOf(cluster: string, vhost: string, queue: string): string {
  return [cluster, vhost, queue].map((part) => part.replaceAll('|', '%7C')).join('|');
}

/** What `queueIdOf` has put together. */
export function parseQueueId(queueId: string): { readonly queue: string; readonly vhost: string } {
  const [, vhost = '', queue = ''] = queueId.split('|').map((part) => part.replaceAll('%7C', '|'));
  return { queue, vhost };
}

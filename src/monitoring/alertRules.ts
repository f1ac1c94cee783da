import { howToResume, pausedSince } from '../queues/controls';
import { listNames } from '../queues/missingTopology';
import { howToMove, listDeadLettersCommand } from '../queues/queues';
import { SHORTAGE_REMEDIES } from '../queues/spillLanes';
import { describeStartFailure } from '../queues/startFailures';
import {
  type AlertCheck,
  alertIdOf,
  compare,
  parseAlertId,
  type RuleResult,
  subjectOf,
} from './alertCheck';
import { budgetChecks, missingRateLimit, nameOfBudget, rateLimitChecks } from './limitRules';
import { describeResumeProblem } from './resumeHealth';
import type { AlertType, MonitorSettings } from './settings';
import { type Counts, modelOf, type QueueSnapshot, type Snapshot, waitingIn } from './snapshot';

export { type AlertCheck, alertIdOf, type Condition, parseAlertId } from './alertCheck';

/** Results of earlier checks. */
export interface Earlier {
  readonly snapshot?: Snapshot | undefined;
  /** A rule can save state for its next check. This map holds that state, keyed by alert ID. */
  readonly notes: ReadonlyMap<string, string>;
}

/** Evaluates the rules of all watched alerts against one snapshot. Has no side effects. */
export function checkRules(
  snapshot: Snapshot,
  settings: MonitorSettings,
  earlier: Earlier,
): AlertCheck[] {
  const { rateLimits, sources } = snapshot;
  const checks = [
    ...serverChecks(snapshot),
    resumeCheck(snapshot),
    ...watchedQueues(snapshot, settings).flatMap((queue) =>
      queueChecks(queue, { snapshot, settings, earlier }),
    ),
    ...rateLimits
      .filter(({ name }) => isSelected(settings.rateLimits, name))
      .flatMap((rateLimit) => rateLimitChecks(rateLimit, settings)),
    ...settings.rateLimits
      .filter((name) => !rateLimits.some((one) => one.name === name))
      .map((name) => missingRateLimit(name, sources.redis.ok)),
    ...snapshot.budgets.flatMap(budgetChecks),
  ];
  return checks.filter(({ alert }) => settings.watch.includes(alert));
}

/** Whether the settings still include this alert. */
export function isWatched(id: string, settings: MonitorSettings): boolean {
  const { alert, of, name } = parseAlertId(id);
  const names = of === 'rate_limit' ? settings.rateLimits : settings.queues;
  return settings.watch.includes(alert) && (of === 'budget' || isSelected(names, name));
}

/**
 * Returns an `ok` result for an alert whose subject has disappeared from the snapshot: a deleted queue or rate limit,
 * or a budget that is no longer near its limit.
 */
export function deletedCheck(id: string): AlertCheck {
  const subject = parseAlertId(id);
  if (subject.of === 'budget') {
    const text = `${nameOfBudget(subject)} is available again: a new ${subject.period ?? 'day'} has started, or its limit was raised.`;
    return { ...subject, condition: 'ok', text, hint: '' };
  }
  const isQueue = subject.of === 'queue';
  const text = `${isQueue ? 'Queue' : 'Rate limit'} "${isQueue ? subject.name : modelOf(subject.name)}" no longer exists.`;
  return { ...subject, condition: 'ok', text, hint: '' };
}

/**
 * Name of the counter for tasks whose execution a user stopped in n8n. These tasks are dead-lettered, but raise no
 * alert.
 */
const STOPPED = 'dead:canceled_by_user';

/** An empty `names` list selects everything. */
const isSelected = (names: readonly string[], name: string) =>
  names.length === 0 || names.includes(name);

function serverChecks({ sources }: Snapshot): AlertCheck[] {
  const servers = [
    ['redis', 'Redis'],
    ['rabbitmq', 'RabbitMQ'],
  ] as const;
  return servers.map(([name, label]): AlertCheck => {
    const source = sources[name];
    return {
      ...subjectOf(`${name}_unavailable`, name),
      condition: source.ok ? 'ok' : 'problem',
      text: source.ok ? `${label} is available.` : `${label} is unavailable: ${source.error}`,
      hint: 'Check that the server is running and reachable. Queued tasks are kept until it is back.',
    };
  });
}

function resumeCheck({ sources, resumeProblem: problem }: Snapshot): AlertCheck {
  return {
    ...subjectOf('resume_failed', 'n8n'),
    condition: !sources.redis.ok ? 'unknown' : problem ? 'problem' : 'ok',
    value: problem?.executions,
    text: problem
      ? describeResumeProblem(problem)
      : 'No execution at Run in Parallel is failing to resume.',
    hint: problem?.hint ?? '',
  };
}

/**
 * Returns the watched queues, with a placeholder for each queue that is named in the settings but missing from the
 * snapshot.
 */
function watchedQueues({ queues, sources }: Snapshot, settings: MonitorSettings): QueueSnapshot[] {
  const found = queues.filter(({ queue }) => isSelected(settings.queues, queue));
  const exists = sources.redis.ok && sources.rabbitmq.ok ? false : undefined;
  const missing = settings.queues.filter((name) => !found.some(({ queue }) => queue === name));
  const unknown = { queueId: '', vhost: '', deadQueue: '', counts: {}, exists };
  return [...found, ...missing.map((queue) => ({ ...unknown, queue }))];
}

interface RuleContext {
  readonly snapshot: Snapshot;
  readonly settings: MonitorSettings;
  readonly earlier: Earlier;
}

function queueChecks(queue: QueueSnapshot, context: RuleContext): AlertCheck[] {
  const { queue: name, vhost, exists } = queue;
  const results: Partial<Record<AlertType, RuleResult>> = {
    too_many_tasks: depth(queue, context),
    tasks_too_old: age(queue, context),
    no_consumers: noConsumers(queue, context),
    topology_missing: missingTopology(queue, context),
    lanes_exhausted: exhaustedLanes(queue, context),
    outage: outageOf(queue, context),
    dead_letters: deadLetters(queue, context),
    stalled: stalled(queue, context),
    callbacks_failed: failedCallbacks(queue, context),
  };
  return Object.entries(results).map(([key, result]): AlertCheck => {
    const alert = key as AlertType;
    const isDeleted = exists === false && alert !== 'no_consumers' && alert !== 'topology_missing';
    return {
      ...subjectOf(alert, name),
      vhost: vhost || null,
      ...result,
      ...(isDeleted && { condition: 'ok', text: `Queue "${name}" no longer exists.` }),
    };
  });
}

const MORE_CAPACITY = 'Add workers, raise Parallel Tasks or the rate limit, or send fewer tasks.';
const BACKLOG =
  'Tasks are waiting for a tenant limit or an idempotency key, so more workers will not help: raise the tenant limits, or look for a long-running task that holds the key.';

function capacityHint({ queue, paused, spilled, now }: QueueSnapshot): string {
  if (paused) return `Queue "${queue}" is paused. ${howToResume(queue)}`;
  return spilled || now?.backlogSince !== undefined
    ? `${BACKLOG} For other tasks: ${MORE_CAPACITY}`
    : MORE_CAPACITY;
}

function depth(seen: QueueSnapshot, { settings }: RuleContext): RuleResult {
  const { depth: limit, endBelow } = settings;
  const waiting = waitingIn(seen);
  return {
    condition: compare(waiting, limit, endBelow),
    value: waiting,
    limit,
    hint: capacityHint(seen),
    text: `Tasks queued in "${seen.queue}": ${waiting ?? 0}. The threshold is ${limit}.`,
  };
}

function age(seen: QueueSnapshot, { settings }: RuleContext): RuleResult {
  const { queue, oldest } = seen;
  const limit = settings.ageMs / 1000;
  return {
    condition: compare(oldest, limit, settings.endBelow),
    value: oldest,
    limit,
    hint: capacityHint(seen),
    text: `Tasks in queue "${queue}" have waited up to ${Math.round(oldest ?? 0)} s. The threshold is ${limit} s.`,
  };
}

/**
 * Checks for a queue without consumers. A queue named in the settings must always have a consumer. Any other queue may
 * simply be unused, so its alert fires only if tasks are waiting.
 */
function noConsumers(
  seen: QueueSnapshot,
  { settings: { queues }, snapshot }: RuleContext,
): RuleResult {
  const { queue, consumers, exists, replacedBy } = seen;
  const waiting = waitingIn(seen) ?? 0;
  const isNamed = queues.includes(queue);
  const failure = snapshot.startFailures?.findLast((one) => one.queue === queue);
  const common = {
    value: consumers,
    limit: 1,
    hint:
      replacedBy === undefined
        ? 'Check that n8n is running and the workflow is published. Run agent-swarm doctor for other causes.'
        : `Its trigger now consumes "${replacedBy}". ${howToMove(queue, replacedBy)}`,
    ...(failure && { hint: `${describeStartFailure(failure)} ${failure.reason} ${failure.hint}` }),
  };
  if (consumers === undefined) {
    const condition = exists !== false ? 'unknown' : isNamed ? 'problem' : 'ok';
    const text = `Queue "${queue}" does not exist, or no Agent Swarm Trigger has consumed it with this Redis.`;
    return { ...common, condition, text };
  }
  if (seen.paused) return { ...common, condition: 'ok', text: pausedSince(queue, seen.paused) };
  return {
    ...common,
    condition: consumers === 0 && (isNamed || waiting > 0) ? 'problem' : 'ok',
    text: `Consumers of queue "${queue}": ${consumers}. Tasks queued: ${waiting}.`,
  };
}

/**
 * Checks for missing queues and exchanges. Fires without delay, because the trigger has already tried and failed to
 * declare them.
 */
function missingTopology({ queue, missing }: QueueSnapshot, { snapshot }: RuleContext): RuleResult {
  return {
    condition: !snapshot.sources.redis.ok ? 'unknown' : missing ? 'problem' : 'ok',
    value: missing?.names.length ?? 0,
    limit: 0,
    beginMs: 0,
    text: missing
      ? `The trigger of queue "${queue}" is missing ${listNames(missing.names)}. ${missing.reason}`
      : `No trigger of queue "${queue}" reports a missing queue or exchange.`,
    hint: 'Import the output of agent-swarm topology export, and exempt these queues from expiry policies. Affected tasks wait until then.',
  };
}

function exhaustedLanes(seen: QueueSnapshot, { snapshot }: RuleContext): RuleResult {
  const { queue, laneShortage, missingLane } = seen;
  const missing = missingLane === undefined ? '' : ` Queue "${missingLane}" is missing.`;
  return {
    condition: !snapshot.sources.redis.ok ? 'unknown' : laneShortage ? 'problem' : 'ok',
    text: laneShortage
      ? `Queue "${queue}" has no spill lane available for a backlog: a tenant's tasks may run out of order, and tasks that reuse a key block the queue.${missing}`
      : `Queue "${queue}" has enough spill lanes.`,
    hint: laneShortage ? SHORTAGE_REMEDIES[laneShortage] : '',
  };
}

/**
 * Checks whether the queue's circuit breaker is open. Fires without delay, because the breaker opens only after ten
 * consecutive failures.
 */
function outageOf({ queue, outage }: QueueSnapshot, { snapshot }: RuleContext): RuleResult {
  const isKnown = snapshot.sources.redis.ok;
  return {
    condition: !isKnown ? 'unknown' : outage ? 'problem' : 'ok',
    beginMs: 0,
    text: outage
      ? `Executions of queue "${queue}" keep failing: ${outage.error}.`
      : `Executions of queue "${queue}" are no longer failing repeatedly.`,
    hint: 'Check the upstream API of the failing node, and its credential and URL. The trigger runs one task at a time and resumes automatically when one succeeds. For up to 24 hours, these failures do not count toward Max Attempts. After a fix, Retry Now skips the wait.',
  };
}

/**
 * State that the `dead_letters` rule keeps between checks. Times are Unix time in ms.
 *
 * - `counted`: total dead-lettered tasks, according to the triggers' counters.
 * - `highest`: the recent high-water mark of the dead-letter queue's depth.
 * - `fewerSince`: when the depth fell below `highest`, or 0 if it has not.
 * - `lastArrival`: when a failed task was last dead-lettered.
 * - `stopped`: how many of the `counted` tasks a user stopped. Absent in data from 1.0.
 *
 * @compat 1.0.0 data
 */
type Arrivals = [
  counted: number,
  highest: number,
  fewerSince: number,
  lastArrival: number,
  stopped?: number,
];

/**
 * Fires when new dead letters arrive. An alert on queue depth would stay on for an old dead letter, and so hide new
 * failures. Tasks that a user stopped are ignored.
 *
 * The triggers count most dead letters, but not those that RabbitMQ creates on its own. To detect these, the rule also
 * fires when the queue depth exceeds its recent maximum. This must happen in two consecutive checks, because the
 * triggers' counters may lag by a second. A brief drop in depth is ignored, because dead letters leave the queue while
 * they are being read.
 */
function deadLetters(
  seen: QueueSnapshot,
  { snapshot, settings, earlier }: RuleContext,
): RuleResult {
  const { queue, deadQueue, deadLetters: level, counts } = seen;
  const text = `Dead letters in queue "${deadQueue}": ${level ?? 0}.`;
  const hint = `Use Dead Letter: Get Many or ${listDeadLettersCommand(queue, deadQueue)} to read them, then fix the cause and replay them.`;
  if (level === undefined) return { condition: 'unknown', text, hint };
  const now = snapshot.at.getTime();
  const note = earlier.notes.get(alertIdOf('dead_letters', queue));
  const stopped = counts[STOPPED] ?? 0;
  const [countedBefore, highest, fewerSince, lastArrival, stoppedBefore = stopped] = JSON.parse(
    note ?? '[0,0,0,0,0]',
  ) as Arrivals;
  const counted = Object.entries(counts)
    .filter(([name]) => name.startsWith('dead:'))
    .reduce((sum, [, count]) => sum + count, 0);
  const isShared = snapshot.queues.filter((one) => one.deadQueue === deadQueue).length > 1;
  const newlyStopped = stopped - stoppedBefore;
  const isFailure = counted - countedBefore > newlyStopped;
  // A task that a user stops becomes a dead letter, but must not raise an alert. The queue may therefore grow by the
  // number of tasks stopped since the previous check. On the first check, use 0: the counter covers every task ever
  // stopped, and most of those tasks may have left the queue.
  const stoppedSince = note === undefined ? 0 : newlyStopped;
  const isMore = (found = level) => found > highest + stoppedSince && !isShared;
  const before = earlier.snapshot?.queues.find((one) => one.deadQueue === deadQueue);
  const isUnclear = !isFailure && isMore() && before !== undefined && !isMore(before.deadLetters);
  const arrival = isFailure || (isMore() && !isUnclear) ? now : lastArrival;
  const since = level < highest ? fewerSince || now : 0;
  const isBrief = since > 0 && now - since < settings.quietMs;
  const highestNow = isBrief ? highest : level;
  const next: Arrivals = [counted, highestNow, isBrief ? since : 0, arrival, stopped];
  return {
    condition: level > 0 && now - arrival <= settings.quietMs ? 'problem' : 'ok',
    value: level,
    limit: 0,
    text,
    hint,
    beginMs: 0,
    note: isUnclear ? note : JSON.stringify(next),
  };
}

const CALLBACKS_QUIET_MS = 600_000;

/** Checks for recently abandoned callbacks. Fires without delay, because these callbacks will not be retried. */
function failedCallbacks(
  { queue, counts }: QueueSnapshot,
  { snapshot, settings }: RuleContext,
): RuleResult {
  const count = (reason: string) => counts[`callbacks_failed:${reason}`] ?? 0;
  const [expired, gone, dropped] = [count('expired'), count('gone'), count('dropped')];
  const quietFor = snapshot.at.getTime() - (counts.callbacks_failed_at ?? -Infinity);
  const condition = quietFor <= CALLBACKS_QUIET_MS + settings.everyMs ? 'problem' : 'ok';
  return {
    condition: snapshot.sources.redis.ok ? condition : 'unknown',
    value: expired + gone + dropped,
    beginMs: 0,
    text: `Undelivered callbacks of queue "${queue}" so far: ${expired} expired, ${gone} rejected with status 410, ${dropped} dropped at a limit.`,
    hint: "n8n's log lists each URL and task under callback_failed. Fix the receiver, and have its owner fetch the missing results.",
  };
}

/**
 * Counts the waiting tasks that are expected to make progress.
 *
 * A task can be blocked by an earlier task, for example in the same conversation. While any execution is running, the
 * count includes blocked tasks, so that a hung execution is detected. If the earlier tasks are all at a Wait node or
 * awaiting a retry, no progress is expected, so blocked tasks are left out.
 */
function dueTasks({ ready, spilled = 0, now }: QueueSnapshot): number | undefined {
  if (ready === undefined || !now) return ready;
  const { running, suspended = 0, retrying, heldBack } = now;
  if (running > suspended) return ready + heldBack;
  return suspended + retrying > 0 ? ready - spilled : ready;
}

/**
 * Checks for a queue that has waiting tasks and consumers, but no progress since the previous snapshot. A queue held up
 * by a blocked rate limit is left to `rate_limit_blocked`.
 */
function stalled(seen: QueueSnapshot, { snapshot, settings, earlier }: RuleContext): RuleResult {
  const { queue, vhost, consumers, counts } = seen;
  const ready = dueTasks(seen);
  const common = {
    value: ready,
    limit: 0,
    beginMs: settings.stalledMs,
    text: `Tasks queued in "${queue}": ${ready ?? 0}. Consumers: ${consumers ?? 0}.`,
    hint: "The consumers are not starting tasks. Either running executions occupy all concurrency slots or their tenant's limit (see Executions in n8n), or the process is hung. agent-swarm doctor compares Parallel Tasks with worker concurrency.",
  };
  if (seen.paused) return { ...common, condition: 'ok', text: pausedSince(queue, seen.paused) };
  if (ready === 0 || consumers === 0) return { ...common, condition: 'ok' };
  const before = earlier.snapshot?.queues.find((one) => one.queue === queue && one.vhost === vhost);
  if (ready === undefined || consumers === undefined || !before || !snapshot.sources.redis.ok) {
    return { ...common, condition: 'unknown' };
  }
  // Any change in the queue's task counters means progress: a task was received or has ended. Ignore callback counters.
  const ofTasks = (all: Counts) =>
    JSON.stringify(Object.entries(all).filter(([name]) => !name.startsWith('callbacks_')));
  const hasProgress = ofTasks(counts) !== ofTasks(before.counts);
  if (hasProgress) return { ...common, condition: 'ok' };
  return { ...common, condition: seen.isRateLimited ? 'unknown' : 'problem' };
}

import {
  acquireLeaseScript,
  releaseLeaseScript,
  renewLeasesScript,
} from '../../../src/engine/tasks/lifecycle/leases';
import {
  finishTasksScript,
  recordDeadLetterScript,
  scheduleRetryScript,
} from '../../../src/engine/tasks/lifecycle/taskState';
import { takePendingOutcomeScript } from '../../../src/engine/tasks/lifecycle/pendingOutcomes';
import { reportOutcomeScript } from '../../../src/engine/tasks/outcomes/reportOutcome';
import type { RedisClient } from '../../../src/base/redis/client';
import { STORED_GROUP_FIELDS } from '../../../src/base/redis/groupRecord';
import { STORED_TASK_FIELDS } from '../../../src/base/redis/taskRecord';
import { inGivenTime } from '../../support/time/givenTime';
import { advanceClock, type RealRedis } from '../shared/redis';

type Field =
  | 'state'
  | 'fence'
  | 'fingerprint'
  | 'first_seen'
  | 'lease_until'
  | 'retry_at'
  | 'retry_id'
  | 'attempts'
  | 'not_done'
  | 'open_executions'
  | 'crashes'
  | 'released'
  | 'outcome'
  | 'outcome_data'
  | 'dead_id'
  | 'replayed_id'
  | 'published'
  | 'past'
  | 'id'
  | 'ids'
  | 'timed_out'
  | 'result'
  | 'result_source'
  | 'output'
  | 'no_items'
  | 'failed_steps';

/** Whether the last node of the run with this fencing token leaves the result to a sub-workflow, if it outputs nothing. */
export const isDetached = (fence: number): boolean => (fence + Math.floor(fence / 1000)) % 2 === 1;

/** A task's record, as stored in its Redis hash. */
export type Hash = Readonly<Partial<Record<Field, string | undefined>>>;

/** The effect of one Lua script call on one task record. */
export interface Transition {
  readonly key: string;
  readonly script: string;
  readonly before: Hash;
  readonly after: Hash;
  /** The simulated time of the call, as Unix time in ms. */
  readonly now: number;
  /** The content fingerprint passed to the script, or `undefined` if the script takes none. */
  readonly fingerprint: string | undefined;
  /**
   * The reason for calling the retry or dead-letter script. This is the outcome that a workflow node reported, or `''`
   * if the execution simply ended. Undefined for other scripts.
   */
  readonly settles: string | undefined;
  /** The caller's fencing token, or `undefined` if the script does not check it. */
  readonly fence: string | undefined;
}

/** Checks the task invariants by comparing each task record before and after every Lua script call. */
export class Invariants {
  readonly violations: string[] = [];
  /** The tasks that succeeded, as `<Redis key> <fingerprint prefix>`. */
  readonly done = new Set<string>();
  readonly canceled = new Set<string>();
  /** The Redis keys whose current task was canceled with Stop Execution. */
  readonly finallyCanceled = new Set<string>();
  /** The dead-letter IDs that have appeared in task records. */
  readonly deadLetterIds = new Set<string>();
  /**
   * The dead-lettered tasks whose key was later reused for different content, as `<Redis key> <fingerprint prefix>`.
   */
  readonly replacedDeadLetters = new Set<string>();
  /**
   * Maps the ID of each delayed message (a retry or a Wait node timeout) to its task's state when the message was
   * scheduled.
   */
  readonly delayedMessages = new Map<string, 'retrying' | 'waiting'>();
  /** The message IDs of done or cancelled tasks, excluding IDs that Redis has since lost. */
  readonly endedMessages = new Set<string>();

  /** How many tasks have begun under each Redis key. */
  readonly tasksBegun = new Map<string, number>();
  /** Redis keys of all tasks that a script was called for. */
  readonly taskKeys = new Set<string>();
  /** Further checks of each transition. Each returns the rules that are broken. */
  readonly checks: ((transition: Transition) => Promise<string[]>)[] = [];

  constructor(private readonly real: RealRedis) {}

  /** Returns a Redis client that checks the invariants around every script call. Each call takes 1 ms of simulated time. */
  checkedClient(): RedisClient {
    const run: RedisClient['run'] = (...call) => this.run(...call);
    return new Proxy(this.real.client, {
      get: (target, name) => (name === 'run' ? run : target[name as keyof RedisClient]) as unknown,
    });
  }

  private async run(...[script, keys, args]: Parameters<RedisClient['run']>): Promise<unknown> {
    const { client } = this.real.plain;
    const tasks = keys.filter((key) => key.includes(':task:'));
    const read = () => Promise.all(tasks.map((key): Promise<Hash> => client.hgetall(key)));
    const before = await read();
    const now = advanceClock(1);
    const answer = await this.real.client.run(inGivenTime(script), keys, [...args, now * 1000]);
    const after = await read();
    const transitions = tasks.map((key, index) => {
      const change = { before: before[index] ?? {}, after: after[index] ?? {} };
      for (const field of Object.keys(change.after)) {
        if (STORED_TASK_FIELDS.has(field)) continue;
        this.violations.push(`${script.name} wrote "${field}", which the task record lacks`);
      }
      const call = readCall(script.name, args.map(String), index);
      const transition = { key, now, script: script.name, ...change, ...call };
      for (const invariant of [...brokenInvariants(transition), ...this.brokenStarts(transition)]) {
        this.violations.push(`${invariant}: ${JSON.stringify(transition)}`);
      }
      if (beginsTask(transition)) this.finallyCanceled.delete(key);
      if (this.finallyCanceled.has(key) && change.after.state !== 'canceled')
        this.violations.push(`a stopped task stays canceled: ${JSON.stringify(transition)}`);
      this.taskKeys.add(key);
      if (beginsTask(transition)) this.tasksBegun.set(key, (this.tasksBegun.get(key) ?? 0) + 1);
      this.remember(key, change.after);
      const { state, fingerprint = '' } = change.before;
      if (state === 'dead_lettered' && fingerprint !== change.after.fingerprint) {
        this.replacedDeadLetters.add(`${key} ${fingerprint.slice(0, 16)}`);
      }
      return transition;
    });
    for (const transition of transitions) {
      for (const check of this.checks) {
        for (const rule of await check(transition))
          this.violations.push(`${rule}: ${JSON.stringify(transition)}`);
      }
    }
    const group = keys.find((key) => key.endsWith('}:group'));
    for (const field of group ? await client.hkeys(group) : []) {
      if (STORED_GROUP_FIELDS.has(field)) continue;
      this.violations.push(`${script.name} wrote "${field}", which the group record lacks`);
    }
    return answer;
  }

  /**
   * Checks that a leftover delayed message (a retry or a Wait node timeout) does not start a new task. Returns the
   * broken rules.
   */
  private brokenStarts(transition: Transition): string[] {
    const { after } = transition;
    const { id = '' } = after;
    if (!beginsTask(transition) || !this.delayedMessages.has(id)) return [];
    if (this.endedMessages.has(id)) return ['a delayed message of an ended task is dropped'];
    const startsRun = this.delayedMessages.get(id) === 'waiting' && after.timed_out === undefined;
    return startsRun ? ['a wait-limit message never starts a run of a new task'] : [];
  }

  private remember(key: string, hash: Hash): void {
    const { state, fingerprint, dead_id, retry_id, past = '', ids = '' } = hash;
    if (state === 'retrying' || state === 'waiting') {
      this.delayedMessages.set(String(retry_id), state);
    }
    if ((state === 'done' || state === 'canceled') && hash.fence !== undefined) {
      // Skip the first ID, which belongs to the message that created the task.
      for (const name of ids.split('\n').slice(1))
        this.endedMessages.add(name.replace(/#\w+$/, ''));
    }
    if (state === 'done') this.done.add(`${key} ${String(fingerprint).slice(0, 16)}`);
    // A task that succeeds after its key was reused for different content is recorded only in the `past` field.
    for (const [, digits] of past.matchAll(/#(\w+)$/gm)) this.done.add(`${key} ${digits}`);
    if (state === 'canceled') this.canceled.add(key);
    if (state === 'dead_lettered') this.deadLetterIds.add(String(dead_id));
  }
}

/** The scripts that require the current fencing token. */
const FENCED = new Set(
  [scheduleRetryScript, recordDeadLetterScript, releaseLeaseScript, renewLeasesScript].map(
    ({ name }) => name,
  ),
);
const SETTLING = new Set([scheduleRetryScript, recordDeadLetterScript].map(({ name }) => name));
const OUTCOME = /^(?:complete|fail|retry_later|dead_letter|cancel|ended)$/;
const RELEASING = new Set(['retryNow', 'readRetryCopy', 'finishRelease']);
const WITH_FINGERPRINT = new Set([...SETTLING, finishTasksScript.name]);

/**
 * Extracts the script arguments for the task key at `index`. Fencing tokens, fingerprints and outcomes are found by
 * their format.
 */
function readCall(script: string, args: readonly string[], index: number) {
  const isFenced =
    FENCED.has(script) ||
    script === 'extendLease' ||
    // Reporting an outcome needs the current fencing token, unless the outcome is a success. Both a successful
    // execution and the "Task: Complete" operation are accepted even from an outdated attempt.
    (script === reportOutcomeScript.name &&
      args[0] !== 'complete' &&
      !args[1]?.includes('succeeded'));
  const find = (form: RegExp) => args.filter((arg) => form.test(arg))[index];
  return {
    fence: isFenced ? find(/^\d{16}$/) : undefined,
    fingerprint: WITH_FINGERPRINT.has(script) ? find(/^[0-9a-f]{64}$/) : undefined,
    settles: SETTLING.has(script) ? (args.find((arg) => OUTCOME.test(arg)) ?? '') : undefined,
  };
}

const ENDED = new Set(['done', 'dead_lettered', 'canceled']);

/** Checks the rules that every script must obey, and returns the rules that the transition breaks. */
function brokenInvariants(transition: Transition): string[] {
  const { script, before, after, now, fence, settles, fingerprint } = transition;
  if (script === 'markReplayed') {
    const isMarked =
      before.state === 'dead_lettered' && isSame({ ...before, replayed_id: before.dead_id }, after);
    return isMarked || isSame(before, after)
      ? []
      : ['a replay marks only the current dead letter of a task'];
  }
  // A task that is cancelled before delivery has no content fingerprint until its first message arrives. Adding the
  // fingerprint at that point does not count as a change.
  // Nor does it count if a run that has lost its lease rules out its own success.
  const barred = script === reportOutcomeScript.name &&
    after.not_done?.endsWith(` ${fence}`) && { not_done: after.not_done };
  // Any run may report that its execution has ended.
  const closed = script === reportOutcomeScript.name && { open_executions: after.open_executions };
  const isUnchanged = isSame(
    { fingerprint: after.fingerprint, ...before, ...barred, ...closed },
    after,
  );
  const acquires = script === acquireLeaseScript.name;
  /** Whether the transition reuses an existing key for a new task. */
  const isNewTask = before.state !== undefined && beginsTask(transition);
  /** Whether the lease has expired and any retry is overdue. If so, no further message is expected for this task. */
  const isAbandoned = now > Math.max(Number(before.lease_until ?? 0), Number(before.retry_at ?? 0));
  const isLeased = before.state === 'running' && Number(before.lease_until) > now;
  const isStale = fence !== undefined && before.state !== undefined && before.fence !== fence;
  const settlesAnother =
    settles !== undefined &&
    before.outcome !== undefined &&
    before.outcome !== 'complete' &&
    before.outcome !== settles;
  const isOfOtherContent =
    fingerprint !== undefined &&
    before.fingerprint !== undefined &&
    !fingerprint.startsWith(before.fingerprint);
  const runOfSteps = /"http_status":(\d+)/.exec(after.failed_steps ?? '')?.[1];
  const runOfResult = /of (\d+)/.exec(after.result ?? '')?.[1];
  const withPast = { ...before, past: after.past ?? '' };

  const rules: [holds: boolean, rule: string][] = [
    [
      before.state !== 'done' || after.state === 'done' || isNewTask,
      'a task that is done stays done',
    ],
    [
      after.state === undefined ||
        after.fingerprint !== undefined ||
        (after.state === 'canceled' && after.fence === undefined),
      'every record has a fingerprint, except that of an early Cancel',
    ],
    [!isCompleted(before) || isCompleted(after) || isNewTask, 'the first Complete is final'],
    [
      before.state !== 'canceled' || ['canceled', 'done'].includes(`${after.state}`) || isNewTask,
      'a canceled task stays canceled, unless it succeeds',
    ],
    [
      !isNewTask || ENDED.has(before.state) || isAbandoned,
      'the next task of a key waits for the one before',
    ],
    [
      before.state !== 'dead_lettered' ||
        (after.state === 'dead_lettered'
          ? before.dead_id === after.dead_id
          : after.state === 'done' || acquires),
      'a dead-lettered task runs again only when a new message asks for it',
    ],
    [Number(after.fence ?? 0) >= Number(before.fence ?? 0), 'a fence only grows'],
    [
      before.fence === after.fence ||
        before.fence === undefined ||
        acquires ||
        script === takePendingOutcomeScript.name,
      'only a new lease has a new fence',
    ],
    [!isLeased || before.fence === after.fence, 'a lease that has not expired is not taken away'],
    [
      before.state !== 'running' ||
        after.state !== 'waiting' ||
        before.outcome !== 'ended' ||
        String(before.outcome_data).includes('"kind":"waiting"'),
      'a task whose execution has ended does not begin to wait',
    ],
    [
      before.state !== 'retrying' ||
        after.state !== 'running' ||
        after.id === before.retry_id ||
        Number(before.retry_at) <= now,
      'only its own message starts a retry early',
    ],
    [
      !RELEASING.has(script) ||
        (before.state === after.state && before.attempts === after.attempts),
      'a release changes neither the state nor the attempts',
    ],
    [
      before.released === undefined ||
        isNewTask ||
        Number(after.crashes ?? 0) <= Number(before.crashes ?? 0),
      'a released lease does not count as a crash',
    ],
    [!settlesAnother || isUnchanged, 'a recorded outcome takes precedence'],
    [
      !isOfOtherContent || isSame(withPast, { past: '', ...after }),
      'a call for other content changes nothing',
    ],
    [!isStale || isUnchanged, 'a call with an old fence changes nothing'],
    [
      before.outcome === undefined || after.outcome !== undefined || after.state !== 'running',
      'an outcome is not forgotten before it is settled',
    ],
    [after.result === undefined || isCompleted(after), 'only a completed task has a result'],
    [
      before.result === undefined ||
        after.result === before.result ||
        isNewTask ||
        rankOf(after) > rankOf(before),
      'a result is replaced only by one of a higher rank',
    ],
    [
      script !== finishTasksScript.name ||
        before.output === undefined ||
        isCompleted(before) ||
        after.state !== 'done' ||
        (after.result_source === 'automatic' && (after.result ?? 'none') === before.output),
      'a recorded output is the result from the moment that its task is done',
    ],
    [
      after.result_source !== 'automatic' ||
        after.result !== undefined ||
        (runOfSteps
          ? after.no_items === (isDetached(Number(runOfSteps)) ? '0' : '1')
          : after.no_items !== undefined),
      'an empty result says whether its run has output no items',
    ],
    [
      after.state !== 'done' || !runOfSteps || !runOfResult || runOfSteps === runOfResult,
      'the failed steps of a done task are those of the run whose output is its result',
    ],
    [
      !isCompleted(before) ||
        !before.failed_steps ||
        Boolean(after.failed_steps) ||
        isNewTask ||
        rankOf(after) > rankOf(before),
      'a completed task keeps its failed steps',
    ],
  ];
  return rules.flatMap(([holds, rule]) => (holds ? [] : [rule]));
}

/** Whether a transition starts a new task. No two calls have the same time, so a new task changes `first_seen`. */
export function beginsTask({ script, before, after }: Transition): boolean {
  return script === acquireLeaseScript.name && before.first_seen !== after.first_seen;
}

function isCompleted({ state, outcome }: Hash): boolean {
  return state === 'done' || (state === 'running' && outcome === 'complete');
}

const rankOf = ({ result_source: source }: Hash): number =>
  ['missing', 'automatic', undefined].indexOf(source);

function isSame(before: Hash, after: Hash): boolean {
  const names = new Set([...Object.keys(before), ...Object.keys(after)] as Field[]);
  return [...names].every((name) => before[name] === after[name]);
}

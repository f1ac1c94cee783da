import type { DeliveryItem } from '../../../../../src/base/domain/host';
import type { RunEnd } from '../../../../../src/base/domain/outcome';
import type { NodeOutcome } from '../../../../../src/engine/tasks/outcomes/reportOutcome';
import type { TriggerOptions } from '../../../../support/engine/world';

/** One path that a delivery can take. `steps` lists its RabbitMQ and Redis operations in order, up to the last ack. */
export interface CrashCase {
  readonly name: string;
  /** The message body to publish. A string stands for a malformed message that is not a task. */
  readonly body: { readonly intent: string } | string;
  readonly steps: readonly string[];
  readonly state: 'done' | 'dead_lettered' | 'no task';
  readonly settings?: TriggerOptions;
  /** Overrides the settings of the consumer that takes over after the crash. */
  readonly nextSettings?: TriggerOptions;
  /** An outcome that a node reports when the task is in the state given by `while`. */
  readonly outcome?: NodeOutcome & { readonly while: 'waiting' | 'running' };
  /** Set if another process leased the task first. Says whether that process has crashed or is still running. */
  readonly leaseHolder?: 'crashed' | 'running';
  /**
   * If set, only Redis scripts are listed in `steps`. Used for conversations, whose RabbitMQ operations have
   * unpredictable timing.
   */
  readonly countsScripts?: true;
  /** The task is the only child of a group. */
  readonly isChild?: true;
}

/**
 * The delay for retries and Wait node timeouts. It is long enough for a delivery to be settled before its delayed
 * message arrives, even on a slow machine.
 */
const LATER_MS = 3000;

/**
 * Returns the result of a mock execution. The task's `intent` field selects the behaviour, such as "fail once". Both
 * the killed process and its replacement use this function.
 */
export function endOf({ intent, swarm }: DeliveryItem): RunEnd | undefined {
  const failed = (more: { httpStatus?: number; retryAfterMs?: number }): RunEnd => ({
    kind: 'failed',
    error: { name: 'Error', message: 'no', ...more },
  });
  switch (intent) {
    case 'fail once':
      return swarm.attempt > 1 ? { kind: 'succeeded' } : failed({ retryAfterMs: LATER_MS });
    case 'fail for good':
      return failed({ httpStatus: 400 });
    case 'wait':
      return { kind: 'waiting' };
    case 'wait once':
      return swarm.attempt > 1 ? { kind: 'succeeded' } : { kind: 'waiting' };
    case 'never end':
      return undefined;
    default:
      return { kind: 'succeeded' };
  }
}

const call = (script: string) => [script, `${script} answered`];
const PUBLISH = ['publish', 'confirm'];
const ACQUIRE = call('acquireLease');
const TAKE_OUTCOME = call('takePendingOutcome');
const FINISH = call('finishTasks');
const RETRY = [...call('scheduleRetry'), ...PUBLISH, ...call('markRetryPublished')];
const DEAD_LETTER = [...call('recordDeadLetter'), ...PUBLISH, ...call('markDeadLetterPublished')];
/** The steps that update a fan-out group's counts. They run after the child task's final state has been recorded. */
const COUNT_CHILD = [...call('endChild'), ...call('scheduleCheck')];
const debouncing = (quietMs: number) => ({ conversation: { from: 'routing_key', quietMs } });
/** Adapts an ordinary task's steps to a conversation: prepends `collectMessage` and keeps only the Redis scripts. */
const ofRun = (steps: readonly string[]) => ({
  steps: [...call('collectMessage'), ...steps].filter(
    (step) => ![...PUBLISH, 'ack'].includes(step),
  ),
  countsScripts: true as const,
});
const CONVERSATION = debouncing(0);
const WAIT = [...ACQUIRE, ...call('scheduleCheck'), ...RETRY, 'ack'];

/**
 * The timeout for a task at a Wait node. It leaves a test case enough time to run its `steps`. It is also shorter than
 * the 30 s delay of a requeued message.
 */
const WAIT_MS = 25_000;
const DEAD_LETTERED = { kind: 'dead_letter', message: 'enough' } as const;

export const CASES: readonly CrashCase[] = [
  {
    // This case runs first, so that the 30 s delay of its requeued message overlaps with the other cases.
    name: 'requeued, because another process works on the task',
    body: { intent: 'succeed' },
    leaseHolder: 'running',
    // Another process holds the task's lease. Use a long lease, so that it does not expire during the test.
    settings: { holdMs: 0, leaseMs: 3000 },
    steps: [...ACQUIRE, ...PUBLISH, 'ack'],
    state: 'done',
  },
  {
    name: 'done',
    body: { intent: 'succeed' },
    steps: [...ACQUIRE, ...FINISH, 'ack'],
    state: 'done',
  },
  {
    name: 'done, as the last child of a group',
    body: { intent: 'succeed' },
    isChild: true,
    steps: [...ACQUIRE, ...FINISH, ...COUNT_CHILD, 'ack'],
    state: 'done',
  },
  {
    name: 'dead-lettered',
    body: { intent: 'fail for good' },
    steps: [...ACQUIRE, ...DEAD_LETTER, 'ack'],
    state: 'dead_lettered',
  },
  {
    name: 'dead-lettered, as the last child of a group',
    body: { intent: 'fail for good' },
    isChild: true,
    steps: [...ACQUIRE, ...DEAD_LETTER, ...COUNT_CHILD, 'ack'],
    state: 'dead_lettered',
  },
  {
    name: 'retried, then done',
    body: { intent: 'fail once' },
    settings: { retry: { baseMs: 0 } },
    steps: [...ACQUIRE, ...RETRY, 'ack', ...ACQUIRE, ...FINISH, 'ack'],
    state: 'done',
  },
  {
    name: 'a message of a conversation, and collected',
    body: { intent: 'succeed' },
    settings: debouncing(600_000),
    nextSettings: CONVERSATION,
    steps: [...call('collectMessage'), ...PUBLISH, 'ack'],
    state: 'done',
  },
  {
    name: 'a conversation, and done',
    body: { intent: 'succeed' },
    settings: CONVERSATION,
    ...ofRun([...ACQUIRE, ...FINISH, 'ack']),
    state: 'done',
  },
  {
    name: 'a conversation, and dead-lettered',
    body: { intent: 'fail for good' },
    settings: CONVERSATION,
    ...ofRun([...ACQUIRE, ...DEAD_LETTER, 'ack']),
    state: 'dead_lettered',
  },
  {
    name: 'a conversation, retried, then done',
    body: { intent: 'fail once' },
    settings: { ...CONVERSATION, retry: { baseMs: 0 } },
    ...ofRun([...ACQUIRE, ...RETRY, 'ack', ...ACQUIRE, ...FINISH, 'ack']),
    state: 'done',
  },
  {
    name: 'dead-lettered by a node while the execution runs',
    body: { intent: 'never end' },
    outcome: { ...DEAD_LETTERED, while: 'running' },
    // There is no ack step: the message is acked only when the execution ends, and this execution never does.
    steps: [...ACQUIRE, ...DEAD_LETTER],
    state: 'dead_lettered',
  },
  {
    name: 'waiting for too long',
    body: { intent: 'wait' },
    settings: { waitLimitMs: LATER_MS, retry: { ifRunFails: 'dead_letter' } },
    steps: [...WAIT, ...ACQUIRE, ...DEAD_LETTER, 'ack'],
    state: 'dead_lettered',
  },
  {
    name: 'waiting, then dead-lettered by a node',
    body: { intent: 'wait' },
    settings: { waitLimitMs: WAIT_MS },
    outcome: { ...DEAD_LETTERED, while: 'waiting' },
    steps: [...WAIT, ...TAKE_OUTCOME, ...DEAD_LETTER, ...TAKE_OUTCOME],
    state: 'dead_lettered',
  },
  {
    name: 'waiting, then retried by a node',
    body: { intent: 'wait once' },
    settings: { waitLimitMs: WAIT_MS },
    outcome: {
      kind: 'retry_later',
      afterMs: LATER_MS,
      counts: true,
      message: 'later',
      while: 'waiting',
    },
    steps: [...WAIT, ...TAKE_OUTCOME, ...RETRY, ...TAKE_OUTCOME, ...ACQUIRE, ...FINISH, 'ack'],
    state: 'done',
  },
  {
    name: 'dead-lettered after too many crashes',
    body: { intent: 'succeed' },
    leaseHolder: 'crashed',
    settings: { maxCrashes: 1 },
    steps: [...ACQUIRE, ...DEAD_LETTER, 'ack'],
    state: 'dead_lettered',
  },
  {
    name: 'dead-lettered, because the message is not a task',
    body: 'not JSON',
    steps: [...PUBLISH, 'ack'],
    state: 'no task',
  },
];

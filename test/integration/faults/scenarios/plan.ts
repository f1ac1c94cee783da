import type { ConsumerOptions, ConversationOptions } from '../../../../src/base/domain/settings';
import { seededChance } from '../../../support/llm/provider/chance';

export const QUEUE = 'work';
export const MAX_OVERFLOW_QUEUES = 4;

/** What the mock workflow does with a task. For a batch of chat messages, the last message determines the action. */
export type Action =
  /** The workflow calls Task: Complete with a result. */
  | 'complete'
  /**
   * The execution continues after Task: Complete, for example to send its reply. The next run must wait for it to end.
   */
  | 'complete_early'
  /** The execution succeeds without a Complete node. */
  | 'succeed'
  /** The first attempt fails, and the retry completes. */
  | 'fail_once'
  /** The run is dead-lettered, and completes when it is replayed. */
  | 'reject'
  | 'wait'
  | 'run_in_parallel'
  | 'fan_out'
  | 'hand_off';

export interface Message {
  /** The task ID, which is also the idempotency key unless `isKeyedByContent` is set. */
  readonly id: string;
  readonly tenant: string;
  /** The chat ID. Absent for an ordinary task outside any conversation. */
  readonly chat?: string | undefined;
  readonly action: Action;
  readonly priority?: number;
  /** Whether the message's data is large enough to be stored as a payload in Redis. */
  readonly isLarge?: boolean;
  /**
   * Whether the message has the text "yes" and is deduplicated by content. All such messages have the same idempotency
   * key, but each must still be answered.
   */
  readonly isKeyedByContent?: boolean;
}

export type Fault =
  /** A trigger's process is killed with SIGKILL and then restarted. */
  | 'kill'
  /** The workflow is published again: the trigger closes and starts in the same process. */
  | 'republish'
  /** All triggers lose their connections to RabbitMQ. */
  | 'cut'
  | 'empty_redis'
  | 'restart_rabbitmq';

export type Step =
  | { readonly kind: 'send' | 'repeat'; readonly message: Message; readonly pauseMs: number }
  | { readonly kind: 'fault'; readonly fault: Fault; readonly trigger: number };

/** The settings and steps that a seed determines. Server and process timing still varies between test runs. */
export interface Plan {
  readonly seed: number;
  readonly triggers: number;
  /** Whether executions survive their trigger's process, as they do on workers in n8n's queue mode. */
  readonly isQueueMode: boolean;
  readonly options: Omit<ConsumerOptions, 'topology'>;
  readonly conversation: ConversationOptions;
  /** How many waiting tasks a trigger holds in memory, and how many overflow queues it has for the rest. */
  readonly backlog: { readonly backlogCapacity: number; readonly spillLanes: number };
  readonly steps: readonly Step[];
}

const MESSAGES = 60;
const TENANTS = ['acme', 'globex'];
/** Both tenants use these chat IDs. */
const CHATS = ['1', '2', '3'];
const ACTIONS: readonly Action[] = [
  ...(['complete', 'complete', 'complete', 'complete_early', 'complete_early'] as const),
  ...(['succeed', 'succeed', 'fail_once', 'fail_once', 'reject'] as const),
  ...(['wait', 'wait', 'run_in_parallel', 'run_in_parallel', 'fan_out', 'hand_off'] as const),
];

interface Dice {
  below(limit: number): number;
  oneIn(count: number): boolean;
  pick<T>(choices: readonly T[]): T;
}

function diceOf(seed: number): Dice {
  const chance = seededChance(seed);
  let rolls = 0;
  const below = (limit: number) => Math.floor(chance((rolls += 1)) * limit);
  return {
    below,
    oneIn: (count) => below(count) === 0,
    pick: <T>(choices: readonly T[]) => choices[below(choices.length)] as T,
  };
}

export const hasFault = ({ steps }: Plan, fault: Fault): boolean =>
  steps.some((step) => step.kind === 'fault' && step.fault === fault);

/**
 * Builds the plan for a seed. Four choices are not random, so that a short range of seeds covers them all:
 * - Multiples of 2 use two triggers.
 * - Multiples of 3 empty Redis.
 * - Multiples of 4 let a batch mix tenants.
 * - Multiples of 10 restart RabbitMQ.
 */
export function planOf(seed: number): Plan {
  const dice = diceOf(seed);
  const emptiesRedis = seed % 3 === 0;
  const restartsRabbitMq = seed % 10 === 0;
  const triggers = seed % 2 === 0 ? 2 : dice.pick([1, 1, 2]);
  const ifRunning = dice.pick(['answer_next', 'answer_next', 'start_again'] as const);
  const prefetch = dice.pick([1, 3, 10]);
  const options: Plan['options'] = {
    prefetch,
    batchSize: prefetch > 1 && ifRunning === 'answer_next' ? dice.pick([1, 1, 3]) : 1,
    batchesPerTenant: seed % 4 !== 0,
    lanes: dice.pick([0, 0, 2]),
    priorities: dice.oneIn(3),
    tenantAtOnce: dice.pick([0, 0, 1, 2]),
    drainMs: dice.pick([0, 500]),
    leaseMs: 5000,
    maxCrashes: 50,
    retry: { baseMs: 400, factor: 1 },
    // If the scenario empties Redis, an execution that waits for child tasks may never be resumed. Use a short wait
    // limit, so that its task times out during the test.
    ...(emptiesRedis && { waitLimitMs: 12_000 }),
  };
  const conversation = {
    from: 'data.chat',
    quietMs: dice.pick([0, 100, 400]),
    maxMessages: dice.pick([3, 50]),
    ifRunning,
  };

  const steps: Step[] = [];
  const sent: Message[] = [];
  const send = (kind: 'send' | 'repeat', message: Message) =>
    steps.push({ kind, message, pauseMs: 2 + dice.below(200) });
  for (let index = 0; index < MESSAGES; index += 1) {
    // Send no large messages if Redis will be emptied, because stored payloads are not guaranteed to survive that.
    const message = messageOf(dice, `m${index}`, !emptiesRedis);
    send('send', message);
    if (!message.isKeyedByContent) sent.push(message);
    if (sent.length > 0 && dice.oneIn(8)) send('repeat', dice.pick(sent));
  }

  const faults: Fault[] = ['kill', 'republish', 'cut'];
  for (let more = dice.below(3); more > 0; more -= 1) faults.push(dice.pick(faults));
  if (emptiesRedis) faults.push('empty_redis');
  if (restartsRabbitMq) faults.push('restart_rabbitmq');
  for (const fault of faults) {
    const at = 5 + dice.below(steps.length - 4);
    steps.splice(at, 0, { kind: 'fault', fault, trigger: dice.below(triggers) });
  }
  const isQueueMode = dice.oneIn(2);
  // Keep only one waiting task in memory, so that a tenant at its limit soon needs an overflow queue. Some plans have
  // only one overflow queue for the two tenants. One tenant must then use the delay queues instead.
  const backlog = { backlogCapacity: 1, spillLanes: dice.pick([2, MAX_OVERFLOW_QUEUES, 1]) };
  return { seed, triggers, isQueueMode, options, conversation, backlog, steps };
}

function messageOf(dice: Dice, id: string, mayBeLarge: boolean): Message {
  const tenant = dice.pick(TENANTS);
  const chat = dice.oneIn(7) ? undefined : dice.pick(CHATS);
  if (chat !== undefined && dice.oneIn(6)) {
    return { id, tenant, chat, action: 'complete', isKeyedByContent: true };
  }
  return {
    id,
    tenant,
    chat,
    action: dice.pick(ACTIONS),
    ...(dice.oneIn(5) && { priority: 9 }),
    isLarge: dice.oneIn(15) && mayBeLarge,
  };
}

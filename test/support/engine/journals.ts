import type { DeliveryItem } from '../../../src/base/domain/host';
import type { RunEnd, RunError } from '../../../src/base/domain/outcome';
import type { LiveToken } from '../../../src/base/domain/task';
import type { Gap, RetryFrom } from '../../../src/base/failures/startingPoint';
import { withRedis, withRedisOf } from '../../../src/base/redis/client';
import {
  type PastAttempts,
  readPastAttempts,
} from '../../../src/engine/tasks/execution/attemptStart';
import { followExecution } from '../../../src/engine/tasks/execution/runningExecution';
import { decryptJournal, Journal } from '../../../src/engine/tasks/steps/journal';
import { type Effect, ROOT, type Step } from '../../../src/engine/tasks/steps/step';
import { readJournal, type StoredJournal } from '../../../src/engine/tasks/steps/storage';
import { DEAD, QUEUE } from './deadLetters';
import { liveToken } from './groups';
import { LONG_LEASE } from './leases';
import { type RunningConsumer, TestHost, type TriggerOptions, type World } from './world';

/* Records steps as an execution would, without n8n. */

type Servers = Pick<World, 'redis'>;

export const SECRET = 'the signing secret';

export interface JournalSetup {
  readonly rule?: RetryFrom;
  readonly gap?: Gap | undefined;
}

/** Opens an attempt's journal. It starts with the steps of `stored`. */
export function openJournal(
  { redis }: Servers,
  token: LiveToken,
  { rule = 'last_write', gap }: JournalSetup = {},
  stored?: StoredJournal,
): Journal {
  const head = { rule, execution: String(token.fence), content: undefined };
  const { steps } = (stored && decryptJournal(stored, token, SECRET)) ?? {};
  const options = { token, secret: SECRET, head, gap, stored, ...(steps && { steps }) };
  return new Journal({ withRedis: withRedisOf(redis), ...options });
}

/** Adds a node's run, by default a finished one, without saving it. */
export function addStep(
  journal: Journal,
  node: string,
  effect: Effect,
  more: Partial<Step> = {},
): Step {
  const { steps, head } = journal;
  const step: Step = {
    ...{ id: steps.tick(), parent: ROOT, kind: 'node', node, nodeId: node, type: 'test' },
    ...{ source: '', pass: 0, effect, state: 'done', end: steps.tick(), at: Date.now() },
    execution: head.execution,
    ...more,
  };
  journal.put(step);
  if (step.kind !== 'item') steps.last = step.id;
  return step;
}

/** Records a finished write, which claims the journal. */
export async function write(journal: Journal, node: string, result = 'sent'): Promise<void> {
  addStep(journal, node, 'write', { result });
  await journal.save('claim');
}

/** Records a mail, unless an earlier attempt has sent it, and a write to a store that fails. */
export async function failAtStore(journal: Journal, wasRefused = true): Promise<void> {
  for (const step of journal.steps.below(ROOT)) if (step.node === 'Store') journal.steps.drop(step);
  if (journal.steps.size === 0) addStep(journal, 'Mail', 'write');
  const failure = { message: 'no', ...(wasRefused && { wasRefused }) };
  addStep(journal, 'Store', 'write', { state: 'failed', failure });
  await journal.save('close');
}

/** Records a read, a write, an LLM step, and a read that fails after two items. */
export async function failAfterSteps(journal: Journal, text = ''): Promise<void> {
  addStep(journal, 'Find Customer', 'read');
  addStep(journal, `Create Order${text}`, 'write', { workflow: 'Orders' });
  addStep(journal, 'Write Mail', 'llm');
  const { id: parent } = addStep(journal, 'Fetch Prices', 'read', { state: 'failed' });
  for (const source of ['1', '2'])
    addStep(journal, 'Fetch Prices', 'read', { kind: 'item', parent, source });
  await journal.save('close');
}

/** Returns the nodes of the steps that Redis has under a task's key, or undefined if it has no journal. */
export async function readStoredNodes({ redis }: Servers, token: LiveToken) {
  const stored = await withRedis(redis, (open) => readJournal(open, token));
  const content = stored && decryptJournal(stored, token, SECRET);
  return content?.steps.below(ROOT).map(({ node }) => node);
}

export interface JournaledAttempt {
  readonly item: DeliveryItem;
  readonly token: LiveToken;
  /** What the attempt found when it started. */
  readonly past: PastAttempts;
  readonly journal: Journal;
  /** Ends the execution. */
  end(end: RunEnd): Promise<void>;
  /** Ends the execution with an error, by default one that is retried. */
  fail(error?: Partial<RunError>): Promise<void>;
  /** Reports that Task Timeout has passed. The execution goes on. */
  timeOut(): Promise<void>;
}

/** An error that is not retried. */
export const REJECTED = { httpStatus: 400, message: 'Bad request' } as const;

export interface JournaledQueue extends RunningConsumer {
  /** Waits for the next execution, and opens its journal. */
  next(setup?: JournalSetup): Promise<JournaledAttempt>;
  /** Sends a task, and waits for its execution. */
  start(id?: string, setup?: JournalSetup, data?: object): Promise<JournaledAttempt>;
  /** Waits until `count` tasks are dead-lettered, and their dead letters are published. */
  deadLettered(count?: number): Promise<void>;
}

/** Starts a trigger whose executions the test drives. Retries are due at once, unless `options` say otherwise. */
export async function startJournaledQueue(
  world: World,
  options: TriggerOptions & { readonly queue?: string } = {},
): Promise<JournaledQueue> {
  const host = new TestHost(() => undefined);
  const trigger = await world.consume({ retry: { baseMs: 0 }, ...LONG_LEASE, ...options }, host);
  let count = 0;
  const next: JournaledQueue['next'] = async (setup) => {
    const number = (count += 1);
    await host.started(number);
    const run = host.runs[number - 1];
    const item = run?.items[0] as DeliveryItem;
    const token = liveToken(item);
    const followed = await followExecution(withRedisOf(world.redis), [token], {
      ...LONG_LEASE,
      execution: String(number),
      taskTimeoutMs: 3_600_000,
    });
    const past = await withRedis(world.redis, (redis) => readPastAttempts(redis, token));
    const end = async (result: RunEnd) => {
      await followed.ended(result);
      run?.end(result);
    };
    const timeout = { name: 'TaskTimeout', message: 'the execution did not end within 3600 s' };
    return {
      ...{ item, token, past, end },
      journal: openJournal(world, token, setup, past.stored),
      fail: (error) => end({ kind: 'failed', error: { name: 'Error', message: 'no', ...error } }),
      timeOut: () => followed.ended({ kind: 'failed', error: timeout }),
    };
  };
  return {
    ...trigger,
    next,
    async start(id = 'a', setup, data = {}) {
      await world.plain.publish(QUEUE, { task_id: id, intent: 'order', data });
      return await next(setup);
    },
    async deadLettered(depth = 1) {
      await world.plain.waitForDepth(DEAD, depth);
      await trigger.idle();
    },
  };
}

/** Dead-letters a task after the steps of `failAfterSteps`, or without a journal if `setup` is false. */
export async function deadLetterWithSteps(
  world: World,
  queue: JournaledQueue,
  id = 'a',
  setup: JournalSetup | false = {},
): Promise<JournaledAttempt> {
  const { ready } = await world.plain.depth(DEAD);
  const attempt = await queue.start(id, setup || {});
  if (setup) await failAfterSteps(attempt.journal);
  await attempt.fail(REJECTED);
  await queue.deadLettered(ready + 1);
  return attempt;
}

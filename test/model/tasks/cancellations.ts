import assert from 'node:assert/strict';

import * as fc from 'fast-check';

import type { DeliveryItem } from '../../../src/base/domain/host';
import { HEADER } from '../../../src/base/domain/names';
import type { RunEnd } from '../../../src/base/domain/outcome';
import { fingerprint } from '../../../src/base/domain/taskBody';
import { cancelAll } from '../../../src/engine/tasks/cancel/cancelAll';
import { cancelByName } from '../../../src/engine/tasks/cancel/cancelByName';
import { consumerEvents, event } from './events';
import { advanceClock, type RealRedis } from '../shared/redis';
import type { Message } from '../shared/simulatedBroker';
import type { SimulatedProcess } from '../shared/simulatedProcess';
import { bodyOf, isOf, SETTINGS, type SimulatedTask, Simulation } from './simulation';

interface Send {
  readonly task: SimulatedTask;
  /** Whether the same task had been dead-lettered or canceled when it was sent. */
  readonly isResend: boolean;
  readonly deadLettersBefore: number;
  /** When the first Cancel that covers it returned, as Unix time in ms. */
  canceledAt?: number;
}

const digitsOf = (task: SimulatedTask) => fingerprint(bodyOf(task)).slice(0, 16);
const isSame = (one: SimulatedTask, other: SimulatedTask) =>
  one.key === other.key && digitsOf(one) === digitsOf(other);

/** Advances the clock, so that no two events have the same time. */
const nextMs = () => advanceClock(1);

/**
 * The task model with dated messages. It checks the rule of Cancel: no attempt starts after a Cancel that is dated later
 * than its send, and a later send is not affected.
 */
export class CancelSimulation extends Simulation {
  private readonly sends: Send[] = [];

  constructor(real: RealRedis) {
    super(real, { ...SETTINGS, runsResends: true });
  }

  async send(task: SimulatedTask, delayMs = 0): Promise<void> {
    const now = nextMs();
    const headers = {
      [HEADER.firstSeen]: new Date(now).toISOString(),
      [HEADER.sendOrder]: String(now * 1000),
    };
    const body = Buffer.from(JSON.stringify(bodyOf(task)));
    const properties = { timestamp: Math.floor(now / 1000) };
    await this.enqueue(task, { body, headers, properties }, delayMs);
  }

  async replay(deadLetter: Message): Promise<void> {
    nextMs();
    const task = this.published.find((one) => isOf(deadLetter, one)) as SimulatedTask;
    await this.enqueue(task, this.broker.replayOf(deadLetter), 0);
  }

  async cancel(
    kind: 'key' | 'task_id' | 'ref' | 'tenant' | 'queue',
    like: SimulatedTask,
  ): Promise<void> {
    const { redis, queueId } = this;
    const nameOf = (task: SimulatedTask) => (kind === 'ref' ? bodyOf(task).ref : task.key);
    const isAll = kind === 'queue' || kind === 'tenant';
    const tenant = kind === 'queue' ? undefined : like.tenant;
    await (isAll
      ? cancelAll(redis, { queueId, tenant })
      : cancelByName(
          redis,
          { queueId, key: nameOf(like), kinds: [kind], scope: { tenant } },
          { stop: false },
        ));
    const now = nextMs();
    for (const send of this.sends) {
      const isOfTenant = tenant === undefined || tenant === send.task.tenant;
      if (isOfTenant && (isAll || nameOf(send.task) === nameOf(like))) send.canceledAt ??= now;
      this.reported.add(send.task.key);
    }
  }

  /** A task that no Cancel covers must have had its turn, itself or through a duplicate that no Cancel covers either. */
  override hasEnded(task: SimulatedTask): boolean {
    const wanted = this.sends.filter((send) => isSame(send.task, task) && !send.canceledAt);
    const isOwn = ({ token }: Simulation['runs'][number]) =>
      token.key === task.key && token.fingerprint === digitsOf(task);
    if (
      wanted.length === 0 ||
      this.runs.some((run) => isOwn(run) && (run.succeeded || run.completed))
    )
      return true;
    const deadLetters = (from = 0) =>
      this.broker.deadLetters.slice(from).filter((one) => isOf(one, task));
    return (
      deadLetters().some(({ headers }) => !this.sends[Number(headers.send)]?.canceledAt) &&
      wanted.every(
        ({ isResend, deadLettersBefore }) => !isResend || deadLetters(deadLettersBefore).length > 0,
      )
    );
  }

  protected override startRun(
    process: SimulatedProcess,
    items: readonly DeliveryItem[],
  ): Promise<RunEnd> {
    const ending = super.startRun(process, items);
    const send = this.sends[Number(items[0]?.swarm.message.headers?.send)] as Send;
    // An attempt starts with its lease, whose fencing token is the time in µs.
    if (this.run().token.fence / 1000 >= (send.canceledAt ?? Infinity))
      this.invariants.violations.push(
        `an attempt started after its Cancel: ${JSON.stringify(send)}`,
      );
    return ending;
  }

  private async enqueue(
    task: SimulatedTask,
    sent: Pick<Message, 'body' | 'headers' | 'properties'>,
    delayMs: number,
  ): Promise<void> {
    const { broker, sends } = this;
    const { state, published, fingerprint: content } = await this.hashOf(task.key);
    const hasFailed = state === 'canceled' || (state === 'dead_lettered' && published === '1');
    const headers = { ...sent.headers, send: sends.length };
    const message = { ...sent, headers, messageId: `send-${sends.length}`, redelivered: false };
    const isResend = hasFailed && content?.startsWith(digitsOf(task)) === true;
    sends.push({ task, isResend, deadLettersBefore: broker.deadLetters.length });
    this.published.push(task);
    broker.delayed.push({ due: broker.now + delayMs, message });
    broker.pass(0);
  }
}

function dated(simulation: Simulation): CancelSimulation {
  assert.ok(simulation instanceof CancelSimulation);
  return simulation;
}

const mostly = <T>(usual: T, other: T) => fc.constantFrom(usual, usual, usual, other);
const task = fc.record({
  key: mostly('a', 'b'),
  version: mostly(0, 1),
  tenant: mostly('red', 'blue'),
});

const send = event(
  'send',
  () => true,
  { task, delayMs: mostly(0, 60_000) },
  (simulation, given) => dated(simulation).send(given.task, given.delayMs),
);

const cancel = event(
  'cancel, and perhaps send again',
  () => true,
  {
    task,
    kind: fc.constantFrom('key', 'task_id', 'ref', 'tenant', 'queue'),
    isHeard: fc.boolean(),
    resends: fc.boolean(),
  },
  async (simulation, given) => {
    await dated(simulation).cancel(given.kind, given.task);
    await simulation.notify(given.isHeard);
    if (given.resends) await dated(simulation).send(given.task);
  },
);

const replay = event(
  'replay',
  ({ broker }) => broker.deadLetters.length > 0,
  { at: fc.nat({ max: 5 }) },
  (simulation, { at }) => {
    const { deadLetters } = simulation.broker;
    return dated(simulation).replay(deadLetters[at % deadLetters.length] as Message);
  },
);

export const cancelEvents = fc.oneof(
  { weight: 3, arbitrary: send },
  { weight: 2, arbitrary: cancel },
  { weight: 1, arbitrary: replay },
  { weight: 20, arbitrary: consumerEvents },
);

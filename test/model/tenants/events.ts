import * as fc from 'fast-check';

import type { RunEnd } from '../../../src/base/domain/outcome';
import type { NodeOutcome } from '../../../src/engine/tasks/outcomes/reportOutcome';
import { CONTROLS, controls, releases, UNAVAILABLE } from '../shared/operator';
import { QUEUE_ID } from '../shared/queueData';
import { eventsFor, index, type ModelEvent, mostly, pick, weighted } from '../shared/randomEvents';
import { LEASE_MS, TICK_MS, type TenantSimulation } from './simulation';
import type { Trigger } from './trigger';

export type TenantEvent = ModelEvent<TenantSimulation>;

const event = eventsFor<TenantSimulation>();

export const FAILURE = { name: 'Error', message: 'no' };
/** The maximum number of tasks per case. More tasks would slow a case down without covering new behaviour. */
const MAX_TASKS = 30;

export const runEnds = mostly<RunEnd>(
  { kind: 'succeeded' },
  { kind: 'failed', error: FAILURE },
  { kind: 'failed', error: { ...FAILURE, httpStatus: 400 } },
  { kind: 'waiting' },
);

/** The faults that can be injected into a trigger between its steps. */
const FAULTS = {
  none: (simulation, trigger) => simulation.steps(trigger, 40),
  pause: () => undefined,
  crash: (simulation, trigger) => simulation.crash(trigger),
  'lost channel': (simulation, trigger) => simulation.loseChannel(trigger),
  'lost request': (simulation, trigger) => simulation.step(trigger, 0, 'lost_before'),
  'lost reply': (simulation, trigger) => simulation.step(trigger, 0, 'lost_after'),
  'late reply': (simulation, trigger) => simulation.step(trigger, 0, 'unanswered'),
  'lost notifications': (simulation) => simulation.notify(false),
  /** Freezes the trigger briefly. Its tenant concurrency slots do not expire in that time. */
  stall: (simulation, trigger) => simulation.elapse(TICK_MS, trigger),
  /**
   * Freezes the trigger until everything it holds in Redis expires: task leases, tenant concurrency slots and overflow
   * queue assignments.
   */
  freeze: (simulation, trigger) => simulation.elapse(LEASE_MS + 1000, trigger),
} satisfies Record<string, (simulation: TenantSimulation, trigger: Trigger) => unknown>;

type Fault = keyof typeof FAULTS;

interface Interruption {
  readonly steps: number;
  /** Each of a trigger's connections can have pending calls. This index chooses which connection goes first. */
  readonly call: number;
  readonly fault: Fault;
}

async function proceed(
  simulation: TenantSimulation,
  trigger: Trigger,
  { steps, call, fault }: Interruption,
): Promise<void> {
  if (!trigger.isAlive) return;
  await simulation.steps(trigger, steps, call);
  await FAULTS[fault](simulation, trigger);
}

export interface Traffic {
  readonly hasFaults: boolean;
  readonly sharesKeys: boolean;
  readonly losesData: boolean;
  readonly hasBudgets?: boolean;
  /** Whether children of Run in Parallel are sent too. Nothing then cancels, replays or hands off a task. */
  readonly hasRows?: boolean;
}

export function eventsOf({
  hasFaults,
  sharesKeys,
  losesData,
  hasBudgets,
  hasRows,
}: Traffic): fc.Arbitrary<TenantEvent> {
  const faults = hasFaults ? (Object.keys(FAULTS) as Fault[]) : (['pause'] as const);
  const interruption = {
    steps: fc.nat({ max: 12 }),
    call: index,
    fault: fc.constantFrom<Fault>('none', 'none', ...faults),
  };

  const send = event(
    'send',
    {
      count: fc.constantFrom(1, 1, 2, 3, 5, 8),
      tenant: mostly<string | undefined>('acme', 'globex', 'globex', 'acme:waiting', undefined),
      sharedKey: sharesKeys ? fc.constantFrom(undefined, 'x', 'x', 'y') : fc.constant(undefined),
      isUrgent: fc.constantFrom(false, false, false, false, true),
      trigger: index,
      ...interruption,
    },
    async (simulation, given) => {
      const { count, tenant, sharedKey, isUrgent } = given;
      for (let sent = 0; sent < count && simulation.tasks.length < MAX_TASKS; sent += 1) {
        simulation.send({ tenant, sharedKey, isUrgent });
      }
      await proceed(simulation, simulation.trigger(given.trigger), given);
    },
  );

  const sendRows = event(
    'send rows',
    {
      count: fc.constantFrom(1, 2, 3, 5),
      tenant: fc.constantFrom('acme', 'globex', undefined),
      isAwaited: mostly(true, false),
      trigger: index,
      ...interruption,
    },
    async (simulation, given) => {
      if (simulation.tasks.length >= MAX_TASKS) return;
      await simulation.rows.send(given.count, given.tenant, given.isAwaited);
      await proceed(simulation, simulation.trigger(given.trigger), given);
    },
  );

  const steps = event('make steps', { trigger: index, ...interruption }, (simulation, given) =>
    proceed(simulation, simulation.trigger(given.trigger), given),
  );

  const fireTimers = event(
    'fire timers',
    { ms: fc.constantFrom(1000, 2100, TICK_MS), trigger: index, ...interruption },
    async (simulation, given) => {
      await simulation.work();
      await simulation.pass(given.ms);
      await proceed(simulation, simulation.trigger(given.trigger), given);
    },
  );

  const end = event(
    'end an execution',
    { execution: index, end: runEnds, ...interruption },
    async (simulation, given) => {
      const execution = pick(simulation.running, given.execution);
      if (!execution) return;
      await simulation.end(execution, given.end);
      await proceed(simulation, execution.trigger, given);
    },
  );

  const report = event(
    'report an outcome, and let the execution continue',
    { execution: index, outcome: fc.constantFrom(...OUTCOMES), ...interruption },
    async (simulation, given) => {
      const execution = pick(undecided(simulation), given.execution);
      if (!execution) return;
      const { outcome } = given;
      const result = `result ${simulation.executions.indexOf(execution)}`;
      await simulation.report(
        execution,
        outcome.kind === 'complete' ? { ...outcome, result } : outcome,
      );
      await simulation.notify();
      await proceed(simulation, execution.trigger, given);
    },
  );

  const control = event(
    'control the queue',
    { control: controls, trigger: index, ...interruption },
    async (simulation, given) => {
      await CONTROLS[given.control](simulation.data.redis, QUEUE_ID);
      if (given.control === 'retry now') simulation.budgets.trialRequested();
      await simulation.notify();
      await proceed(simulation, simulation.trigger(given.trigger), given);
    },
  );

  const failAndRelease = event(
    'fail an execution and release its retry',
    { execution: index, release: releases, ...interruption },
    async (simulation, given) => {
      const execution = pick(simulation.running, given.execution);
      if (!execution) return;
      await simulation.end(execution, UNAVAILABLE);
      await simulation.work();
      await CONTROLS[given.release](simulation.data.redis, QUEUE_ID);
      if (given.release === 'retry now') simulation.budgets.trialRequested();
      await simulation.notify();
      await proceed(simulation, execution.trigger, given);
    },
  );

  const spend = event(
    'spend a budget or a daily quota',
    {
      execution: index,
      isOfTenant: fc.boolean(),
      isQuota: mostly(false, true),
      leftMs: fc.constantFrom(86_400_000, 86_400_000, 30_000),
      isSettled: mostly(true, false),
      ...interruption,
    },
    async (simulation, given) => {
      const execution = pick(undecided(simulation), given.execution);
      if (!execution) return;
      const tenant = (given.isOfTenant && execution.task.plan.tenant) || '';
      if (given.isQuota && execution.state === 'running')
        await simulation.budgets.reachQuota(execution, given.leftMs, given.isSettled);
      else await simulation.budgets.reject(execution, tenant, given.leftMs, given.isSettled);
      await proceed(simulation, execution.trigger, given);
    },
  );

  return fc.oneof(
    weighted(12, send),
    weighted(6, steps),
    weighted(8, work),
    weighted(5, fireTimers),
    weighted(5, elapse),
    weighted(14, end),
    weighted(7, report),
    weighted(4, repeat),
    weighted(8, control),
    weighted(5, failAndRelease),
    ...(hasRows
      ? [weighted(20, sendRows)]
      : [weighted(3, handOff), weighted(1, cancel), weighted(2, replay)]),
    weighted(hasFaults ? 3 : 0, duplicate),
    weighted(losesData ? 2 : 0, emptyRedis),
    ...(hasBudgets ? [weighted(18, spend), weighted(5, raise), weighted(10, send)] : []),
  );
}

const OUTCOMES: readonly NodeOutcome[] = [
  { kind: 'complete' },
  { kind: 'complete' },
  { kind: 'fail', error: FAILURE },
  { kind: 'retry_later', afterMs: 5000, counts: false, message: 'later' },
  { kind: 'dead_letter', message: 'enough' },
];

const undecided = ({ executions }: TenantSimulation) =>
  executions.filter(({ state, hasReported }) => state !== 'over' && !hasReported);

const raise = event('raise the budgets', {}, async (simulation) => {
  await simulation.budgets.raise();
  await simulation.elapse(TICK_MS);
});

const work = event('work', {}, (simulation) => simulation.work());

const elapse = event(
  'let time pass',
  // A trigger requeues a delivery that has waited too long. The last value, 245 s, is enough to cause that.
  { ms: fc.constantFrom(2100, 2100, 11_000, 11_000, 35_000, 35_000, 61_000, 61_000, 245_000) },
  (simulation, { ms }) => simulation.elapse(ms),
);

const handOff = event(
  'hand off',
  { execution: index, isSentAgain: fc.boolean() },
  async (simulation, given) => {
    // Pick only tasks that have a single execution. With two executions, either could decide the task's outcome, so the
    // test could not predict the result.
    const alone = undecided(simulation).filter(
      ({ task }) => task.hasOwnKey && simulation.executionsOf(task).length === 1,
    );
    const execution = pick(alone, given.execution);
    if (!execution) return;
    await simulation.handOff(execution);
    if (given.isSentAgain && execution.task.recipients.length > 0)
      simulation.publish(execution.task);
  },
);

const repeat = event(
  'send again with another callback URL',
  { task: index },
  (simulation, given) => {
    const sent = simulation.tasks.filter((task) => task.hasOwnKey && task.recipients.length > 0);
    const started = sent.filter((task) => simulation.executionsOf(task).length > 0);
    const task = pick(given.task % 2 === 0 ? started : sent, given.task);
    if (task) simulation.publish(task);
  },
);

const cancel = event('cancel', { task: index }, async (simulation, given) => {
  const task = pick(
    simulation.tasks.filter(({ hasOwnKey }) => hasOwnKey),
    given.task,
  );
  if (task) await simulation.cancel(task);
});

const replay = event('replay', { deadLetter: index }, (simulation, { deadLetter }) => {
  const found = pick(simulation.broker.deadLetters, deadLetter);
  if (found) simulation.replay(found);
});

const duplicate = event('duplicate in RabbitMQ', { message: index }, (simulation, { message }) => {
  const found = pick(simulation.undelayed, message);
  if (found) simulation.duplicate(found);
});

const emptyRedis = event('empty Redis', {}, (simulation) => simulation.emptyRedis());

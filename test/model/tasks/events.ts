import * as fc from 'fast-check';

import { dayOf, recordTracked } from '../../../src/llm/spending/recordCosts';
import { USED } from '../../../src/base/domain/usage';
import { HEADER } from '../../../src/base/domain/names';
import type { RunEnd } from '../../../src/base/domain/outcome';
import { extendLease } from '../../../src/engine/tasks/execution/runningExecution';
import { cancelTask } from '../../../src';
import { type NodeOutcome } from '../../../src/engine/tasks/outcomes/reportOutcome';
import { markReplayed } from '../../../src/engine/tasks/lookup/replayed';
import { makeAllCalls, waitUntilOverdue } from './completion';
import { controls, releases, UNAVAILABLE } from '../shared/operator';
import { settled, type CallEnd } from '../shared/simulatedProcess';
import {
  GRACE_MS,
  ifRefused,
  LEASE_MS,
  PAUSE_MS,
  WAIT_LIMIT_MS,
  type Simulation,
} from './simulation';

/**
 * A simulation event as a fast-check command. The `Simulation` serves as both fast-check's model and its real system.
 */
class Event implements fc.AsyncCommand<Simulation, Simulation, true> {
  constructor(
    private readonly label: string,
    private readonly isPossible: (simulation: Simulation) => boolean,
    private readonly act: (simulation: Simulation) => Promise<void> | void,
  ) {}

  async check(simulation: Readonly<Simulation>): Promise<boolean> {
    return this.isPossible(simulation as Simulation);
  }

  async run(_model: Simulation, simulation: Simulation): Promise<void> {
    await this.act(simulation);
    await settled();
    simulation.verify();
  }

  toString(): string {
    return this.label;
  }
}

type Possible = (simulation: Simulation) => boolean;
const always: Possible = () => true;
const ifReady: Possible = ({ broker }) => broker.ready.length > 0;
const ifRan: Possible = ({ runs }) => runs.length > 0;
const ifRunning: Possible = ({ liveRuns }) => liveRuns.length > 0;

/** Returns an arbitrary that generates the named event with random parameters. */
export function event<T extends object>(
  name: string,
  isPossible: (simulation: Simulation, given: NoInfer<T>) => boolean,
  parameters: { [K in keyof T]: fc.Arbitrary<T[K]> },
  act: (simulation: Simulation, given: T) => Promise<void> | void,
): fc.Arbitrary<Event> {
  return fc.record(parameters).map(
    (given) =>
      new Event(
        `${name} ${JSON.stringify(given)}`,
        (simulation) => isPossible(simulation, given),
        (simulation) => act(simulation, given),
      ),
  );
}

const FAILURE = { name: 'Error', message: 'no' };

export const ENDS: readonly RunEnd[] = [
  { kind: 'succeeded' },
  { kind: 'failed', error: FAILURE },
  { kind: 'failed', error: { ...FAILURE, httpStatus: 400 } },
  { kind: 'failed', error: { ...FAILURE, httpStatus: 429, retryAfterMs: 5000 } },
  { kind: 'stopped', error: FAILURE },
  { kind: 'waiting' },
];

const OUTCOMES: readonly NodeOutcome[] = [
  { kind: 'complete' },
  { kind: 'complete', result: 'explicit' },
  { kind: 'fail', error: FAILURE },
  { kind: 'fail', error: { ...FAILURE, httpStatus: 400 } },
  { kind: 'retry_later', afterMs: 5000, counts: true, message: 'later' },
  { kind: 'retry_later', afterMs: 5000, counts: false, message: 'later' },
  { kind: 'dead_letter', message: 'enough' },
  // Run in Parallel found no n8n slot in which to wait.
  {
    kind: 'retry_later',
    afterMs: 5000,
    counts: false,
    isFree: true,
    needsSlot: true,
    isFinal: true,
    message: 'no slot',
  },
  { kind: 'fail', error: FAILURE, isFinal: true },
];

/** A random index into a list of processes, messages or runs. It wraps around if the list is shorter. */
const index = fc.nat({ max: 5 });
const steps = fc.nat({ max: 9 });
const rarely = fc.constantFrom(false, false, true);
/** Picks the same task key most of the time, so that events interact. */
const key = fc.oneof({ weight: 4, arbitrary: fc.constant('a') }, fc.constant('b'));

const publish = event(
  'publish',
  always,
  {
    key,
    version: fc.oneof({ weight: 5, arbitrary: fc.constant(0) }, fc.constant(1)),
    id: fc.constantFrom('new', 'new', 'first', 'none'),
  },
  (simulation, { key, version, id }) => {
    const name = `${key}${version}`;
    const ids = { new: `${name}-${simulation.published.length}`, first: `${name}-first`, none: '' };
    simulation.publish({ key, version }, ids[id]);
  },
);

const take = event(
  'take a message',
  ifReady,
  { process: index, message: index, steps },
  (simulation, { process, message, steps }) => simulation.take(process, steps, message),
);

const crashWithMessage = event(
  'take a message and crash; the lease expires',
  ifReady,
  { process: index, message: index, steps },
  async (simulation, { process, message, steps }) => {
    await simulation.take(process, steps, message);
    simulation.crash(process);
    simulation.pass(LEASE_MS + 1000);
  },
);

const call = event(
  'call',
  (simulation, { process }) => simulation.process(process).calls.length > 0,
  {
    process: index,
    call: index,
    end: fc.constantFrom<CallEnd>('answered', 'unanswered', 'lost_before', 'lost_after'),
  },
  (simulation, { process, call, end }) => simulation.process(process).step(call, end),
);

const endRun = event(
  'end a run',
  ifRunning,
  { run: index, end: fc.constantFrom(...ENDS), steps, crashes: rarely },
  async (simulation, { run: back, end, steps, crashes }) => {
    const run = simulation.run(back, simulation.liveRuns);
    await simulation.end(end, steps, run);
    if (crashes) simulation.crash(simulation.processes.indexOf(run.process));
  },
);

const waitInPlace = event(
  'a run begins to wait in place',
  ifRunning,
  { run: index, isHeard: fc.boolean(), steps },
  async (simulation, { run: back, isHeard, steps }) => {
    const run = simulation.run(back, simulation.liveRuns);
    await simulation.waitInPlace(run);
    await simulation.notify(isHeard);
    await settled();
    await run.process.steps(steps);
  },
);

const failOver = event(
  'fail a run; a failover of Redis loses the record of its retry',
  ifRunning,
  { run: index, steps },
  async (simulation, { run: back, steps }) => {
    const run = simulation.run(back, simulation.liveRuns);
    const before = await simulation.hashOf(run.token.key);
    await simulation.end({ kind: 'failed', error: FAILURE }, steps, run);
    const { state } = await simulation.hashOf(run.token.key);
    if (state === 'retrying') await simulation.restore(run.token.key, before);
  },
);

/** Reports an outcome from any run, including a run that lost its lease or whose process crashed. */
const report = event(
  'report an outcome',
  ifRan,
  { run: index, outcome: fc.constantFrom(...OUTCOMES), isHeard: fc.boolean() },
  async (simulation, { run, outcome, isHeard }) => {
    await simulation.report(simulation.run(run), outcome);
    await simulation.notify(isHeard);
  },
);

const succeedWithOutput = event(
  'a run records its output; its trigger learns of the success now, or not yet',
  ifRunning,
  { run: index, hasItems: fc.boolean(), isHeard: fc.boolean(), isTold: fc.boolean(), steps },
  async (simulation, { run: back, hasItems, isHeard, isTold, steps }) => {
    const run = simulation.run(back, simulation.liveRuns);
    await simulation.recordOutput(run, hasItems ? `"of ${run.token.fence}"` : undefined);
    await simulation.notify(isHeard);
    if (isTold) await simulation.end({ kind: 'succeeded' }, steps, run);
  },
);

const extend = event('extend a lease', ifRan, { run: index }, async (simulation, { run }) => {
  const { token, isOverdue } = simulation.run(run);
  if (!isOverdue) await extendLease(simulation.redis, token, 2 * LEASE_MS).catch(ifRefused);
});

/**
 * Records or revokes the estimated cost of an LLM request. Any process may make this write at any time, even for a run
 * that has ended. The write must therefore never change the task's state or create a task record.
 */
const bookEstimate = event(
  "book or revoke the estimate of a run's LLM request",
  ifRan,
  { run: index, step: fc.constantFrom('book', 'book', 'revoke') },
  async (simulation, { run, step }) => {
    const { token } = simulation.run(run);
    const withoutUsage = async () =>
      Object.entries(await simulation.hashOf(token.key))
        .filter(([name]) => !name.startsWith(USED))
        .sort();
    const before = await withoutUsage();
    const estimate = {
      ...{ tasks: [token], workflow: { id: 'w', name: 'Work' }, provider: 'openai', model: 'm' },
      ...{ tenant: '', budgets: [], day: dayOf(), isEstimate: true, listDate: '2026-10-15' },
      used: { calls: 1, input: 1, cached: 0, output: 1, cost: 1, unpriced: 0 },
    };
    const id = `${token.queueId} ${token.fence}`;
    await recordTracked((operation) => operation(simulation.redis), estimate, { id, step });
    expect(await withoutUsage()).toEqual(before);
  },
);

const cancel = event(
  'cancel',
  ({ published }, given) => published.some((task) => task.key === given.key),
  { key, isHeard: fc.boolean() },
  async (simulation, { key, isHeard }) => {
    simulation.reported.add(key);
    await cancelTask(simulation.redis, { queueId: simulation.queueId, key });
    await simulation.notify(isHeard);
  },
);

/**
 * Replays a dead letter. `isKept` simulates a crash after the replay is published but before the dead letter is
 * deleted.
 */
const replay = event(
  'replay',
  ({ broker }) => broker.deadLetters.length > 0,
  { deadLetter: index, isKept: fc.boolean() },
  async ({ broker, published, replayed, redis, queueId }, { deadLetter: index, isKept }) => {
    const at = index % broker.deadLetters.length;
    const deadLetter = broker.deadLetters[at];
    if (!deadLetter) return;
    const headers = { ...deadLetter.headers, [HEADER.replays]: deadLetter.messageId };
    const messageId = `replay-${published.length}-${broker.ready.length}-${broker.now}`;
    broker.ready.push({ ...deadLetter, headers, messageId });
    if (!isKept) replayed.push(...broker.deadLetters.splice(at, 1));
    // Offer the mark to every task, because only the task with this very dead letter may take it.
    for (const key of isKept ? [] : new Set(published.map((task) => task.key))) {
      await markReplayed(redis, { queueId, key }, deadLetter.messageId);
    }
  },
);

/** Defines an event that applies `act` to a random process and then executes some of that process's pending calls. */
const ofProcess = (name: string, act: (simulation: Simulation, process: number) => void) =>
  event(name, always, { process: index, steps }, async (simulation, { process, steps }) => {
    act(simulation, process);
    await settled();
    await simulation.process(process).steps(steps);
  });

const renew = ofProcess(
  'renew leases',
  (simulation, process) =>
    void simulation
      .process(process)
      .ctx.runs.taskLeases.renew()
      .catch(() => undefined),
);
const lookForOutcomes = ofProcess('look for outcomes', (simulation, process) =>
  simulation.process(process).ctx.jobs.request('outcomes'),
);
const crash = ofProcess('crash', (simulation, process) => simulation.crash(process));
const loseChannel = ofProcess('lose the channel', (simulation, process) =>
  simulation.process(process).loseChannel(),
);

const ifUnacked = (simulation: Simulation, { process }: { process: number }) =>
  simulation.process(process).unacked.length > 0;

const freeze = event(
  'freeze until the lease has expired and another process has the message',
  ifUnacked,
  { process: index, other: index, message: index, steps },
  async (simulation, { process: frozen, other, message, steps }) => {
    const process = simulation.process(frozen);
    process.loseChannel();
    simulation.pass(LEASE_MS + 1000);
    await simulation.take(other, steps, message);
    void process.ctx.runs.taskLeases.renew().catch(() => undefined);
    await settled();
    await process.steps(steps);
  },
);

const leaseTooLate = event(
  'get the lease reply after the lease has expired and another process has the message',
  ifReady,
  { process: index, other: index, message: index, steps },
  async (simulation, { process: late, other, message, steps }) => {
    const process = simulation.process(late);
    await simulation.take(late, 0, message);
    await process.step(process.calls.length - 1, 'unanswered');
    process.loseChannel();
    simulation.pass(LEASE_MS + 1000);
    await simulation.take(other, steps);
    while (process.calls.length > 0) await process.step();
  },
);

const requeue = event(
  'lose the channel while a run continues; another process requeues the message',
  ifUnacked,
  { process: index, other: index, steps, crashes: fc.boolean() },
  async (simulation, { process, other, steps, crashes }) => {
    simulation.process(process).loseChannel();
    simulation.process(other).take(0);
    for (let asked = 0; asked < 2; asked += 1) {
      await settled();
      await simulation.process(other).step();
      await jest.advanceTimersByTimeAsync(PAUSE_MS);
    }
    await settled();
    await simulation.process(other).steps(steps);
    if (crashes) simulation.crash(other);
  },
);

const DURATIONS = {
  lease: () => LEASE_MS + 1000,
  delay: ({ broker }: Simulation) => broker.nextDue() ?? 0,
  grace: () => GRACE_MS,
  wait: () => WAIT_LIMIT_MS + 1000,
};
const pass = event(
  'let time pass',
  always,
  { until: fc.constantFrom(...(Object.keys(DURATIONS) as (keyof typeof DURATIONS)[])) },
  (simulation, { until }) => simulation.pass(DURATIONS[until](simulation)),
);

const AFTER_TASK_TIMEOUT_MS = 26 * 60_000;

const fireTimers = event(
  'fire timers',
  always,
  { ms: fc.constantFrom(PAUSE_MS, PAUSE_MS, AFTER_TASK_TIMEOUT_MS) },
  async (_simulation, { ms }) => {
    await jest.advanceTimersByTimeAsync(ms);
  },
);

/**
 * Simulates an operator who purges the delay queues by mistake, and later sends every task again.
 *
 * Only retries and Wait node timeout messages are purged. Other delayed messages are kept, because a process may still
 * hold their task's lease. The operator's new message would then be dropped as a duplicate. If that process crashed
 * afterwards, no message would be left and the task would be lost.
 */
const purge = event(
  'purge the delay queues',
  ({ broker }) => broker.delayed.length > 0,
  {},
  async (simulation) => {
    const tasks = [...simulation.published];
    for (const { key } of tasks) {
      const { state = '', retry_id: retry } = await simulation.hashOf(key);
      if (['retrying', 'waiting'].includes(state)) simulation.broker.purge(retry);
    }
    await waitUntilOverdue(simulation);
    tasks.forEach((task, at) => simulation.publish(task, `again-${tasks.length}-${at}`));
  },
);

const backUp = event('back RabbitMQ up', always, {}, (simulation) => simulation.backUp());

/**
 * Restores RabbitMQ from a backup while Redis keeps its newer state, and later republishes the tasks that were lost.
 */
const restore = event(
  'restore RabbitMQ',
  ({ hasBackup }) => hasBackup,
  {},
  async (simulation) => {
    const lost = simulation.restoreBroker();
    await settled();
    if (lost.length === 0) return;
    // A republished task is dropped as a duplicate while Redis still shows it as active. So simulate a long wait first,
    // during which pending calls finish and runs time out.
    await makeAllCalls(simulation);
    await jest.advanceTimersByTimeAsync(AFTER_TASK_TIMEOUT_MS);
    await makeAllCalls(simulation);
    await waitUntilOverdue(simulation);
    for (const run of simulation.runs) run.isOverdue = true;
    lost.forEach((task, at) =>
      simulation.publish(task, `restored-${simulation.published.length}-${at}`),
    );
  },
);

const emptyRedis = event('empty Redis', always, {}, (simulation) => simulation.emptyRedis());

/**
 * Simulates a sequence that single random events would rarely produce:
 *
 * 1. A task pauses at a Wait node.
 * 2. The task is completed or cancelled while it is paused.
 * 3. A new task reuses the same key before the first task's wait would have timed out.
 */
const reuseAfterWait = event(
  'a run waits at a Wait node and ends there; other content follows under its key',
  ifRunning,
  { run: index, by: fc.constantFrom('complete', 'cancel'), version: fc.nat({ max: 2 }), steps },
  async (simulation, { run: back, by, version, steps }) => {
    const run = simulation.run(back, simulation.liveRuns);
    const { key, queueId } = run.token;
    await simulation.end({ kind: 'waiting' }, 9, run);
    if (by === 'complete') await simulation.report(run, { kind: 'complete' });
    else await cancelTask(simulation.redis, { queueId, key });
    simulation.reported.add(key);
    await simulation.notify(true);
    simulation.publish({ key, version }, `${key}${version}-${simulation.published.length}`);
    await simulation.take(back, steps, simulation.broker.ready.length - 1);
  },
);

const forgetPast = event(
  'reuse a key so often that its record forgets earlier messages',
  always,
  { key },
  (simulation, { key }) => simulation.forgetPastMessages(key),
);

const control = event(
  'control the queue',
  always,
  { control: controls, isLost: rarely, process: index, steps },
  async (simulation, { control, isLost, process, steps }) => {
    await simulation.control(control);
    await simulation.notify(!isLost);
    await settled();
    await simulation.process(process).steps(steps);
  },
);

const pauseBeforeStart = event(
  'confirm a pause while a lease reply is in flight',
  ifReady,
  { process: index, message: index, steps },
  async (simulation, { process: at, message, steps }) => {
    const process = simulation.process(at);
    await simulation.take(at, 0, message);
    await process.step(process.calls.length - 1, 'unanswered');
    await simulation.control('pause');
    process.heartbeat();
    await settled();
    for (let beat = 0; beat < 2; beat += 1) await process.step(process.calls.length - 1);
    await process.steps(steps);
  },
);

const failAndRelease = event(
  'fail a run and release its retry',
  ifRunning,
  { run: index, before: steps, release: releases, process: index, steps, crashes: rarely },
  async (simulation, { run, before, release, process, steps, crashes }) => {
    await simulation.end(UNAVAILABLE, before, simulation.run(run, simulation.liveRuns));
    await simulation.control(release);
    await simulation.notify(true);
    await settled();
    await simulation.process(process).steps(steps);
    if (crashes) simulation.crash(process);
  },
);

const WEIGHTED = [
  { weight: 9, arbitrary: publish },
  { weight: 16, arbitrary: take },
  { weight: 4, arbitrary: crashWithMessage },
  { weight: 12, arbitrary: call },
  { weight: 14, arbitrary: endRun },
  { weight: 6, arbitrary: waitInPlace },
  { weight: 4, arbitrary: failOver },
  { weight: 9, arbitrary: report },
  { weight: 6, arbitrary: succeedWithOutput },
  { weight: 2, arbitrary: extend },
  { weight: 2, arbitrary: bookEstimate },
  { weight: 1, arbitrary: cancel },
  { weight: 6, arbitrary: replay },
  { weight: 2, arbitrary: renew },
  { weight: 4, arbitrary: lookForOutcomes },
  { weight: 6, arbitrary: crash },
  { weight: 2, arbitrary: loseChannel },
  { weight: 3, arbitrary: freeze },
  { weight: 2, arbitrary: leaseTooLate },
  { weight: 3, arbitrary: requeue },
  { weight: 8, arbitrary: pass },
  { weight: 4, arbitrary: fireTimers },
  { weight: 1, arbitrary: purge },
  { weight: 4, arbitrary: backUp },
  { weight: 3, arbitrary: restore },
  { weight: 3, arbitrary: emptyRedis },
  { weight: 4, arbitrary: reuseAfterWait },
  { weight: 3, arbitrary: forgetPast },
  { weight: 8, arbitrary: control },
  { weight: 2, arbitrary: pauseBeforeStart },
  { weight: 10, arbitrary: failAndRelease },
];

export const events: fc.Arbitrary<Event> = fc.oneof(...WEIGHTED);

export const eventsWithoutDataLoss = fc.oneof(
  ...WEIGHTED.filter(({ arbitrary }) => arbitrary !== emptyRedis && arbitrary !== failOver),
);

const SENDING_OR_LOSING = [
  publish,
  cancel,
  replay,
  purge,
  restore,
  emptyRedis,
  reuseAfterWait,
  forgetPast,
];

/** The events that neither send nor cancel a task, and lose no cancellation. */
export const consumerEvents = fc.oneof(
  ...WEIGHTED.filter(({ arbitrary }) => !SENDING_OR_LOSING.includes(arbitrary)),
);

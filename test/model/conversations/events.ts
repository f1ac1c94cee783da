import * as fc from 'fast-check';

import { HEADER } from '../../../src/base/domain/names';
import type { RunEnd } from '../../../src/base/domain/outcome';
import type { NodeOutcome } from '../../../src/engine/tasks/outcomes/reportOutcome';
import { CONTROLS, controls, releases, UNAVAILABLE } from '../shared/operator';
import { QUEUE_ID } from '../shared/queueData';
import { eventsFor, index, type ModelEvent, mostly, pick, weighted } from '../shared/randomEvents';
import type { Message } from '../shared/simulatedBroker';
import type { SimulatedProcess } from '../shared/simulatedProcess';
import { dataOf, KINDS, namesInRun, type ChatData, type ConversationName } from './messages';
import { DEBOUNCE_MS, LEASE_MS, WAIT_LIMIT_MS, type ChatSimulation } from './simulation';

type ChatEvent = ModelEvent<ChatSimulation>;

const event = eventsFor<ChatSimulation>();

/**
 * Returns whether a trigger would republish this message if it were lost. That is true of a run (the task for a batch
 * of chat messages), unless the run is a replay or has expired.
 */
const isRepublished = (message: Message): boolean =>
  namesInRun(dataOf(message)) !== undefined &&
  !(HEADER.replayedFrom in message.headers) &&
  !('deadline' in (JSON.parse(message.body.toString()) as object));

/** Generates a conversation name, usually 'ann', so that most random events affect the same conversation. */
const conversation = mostly<ConversationName>('ann', 'otherTenant', 'otherClient', 'otherChat');

/** The faults that can be injected into a process between its Redis and RabbitMQ calls. */
const FAULTS = {
  none: (simulation, process) => simulation.steps(process, 20),
  pause: () => undefined,
  crash: (simulation, process) => simulation.crash(process),
  'lost channel': (_simulation, process) => process.loseChannel(),
  'lost request': (simulation, process) => simulation.step(process, 0, 'lost_before'),
  'lost reply': (simulation, process) => simulation.step(process, 0, 'lost_after'),
  'late reply': (simulation, process) => simulation.step(process, 0, 'unanswered'),
  'lost notifications': (simulation) => simulation.notify(false),
  /** Freezes the process until its leases and reservations have expired, while the other triggers keep working. */
  async freeze(simulation, process) {
    const others = simulation.processes.filter((other) => other !== process);
    if (others.length === 0) return;
    await simulation.work(others);
    await simulation.pass(LEASE_MS + 1000);
    await simulation.work(others);
  },
} satisfies Record<string, (simulation: ChatSimulation, process: SimulatedProcess) => unknown>;

interface Interruption {
  readonly steps: number;
  readonly fault: keyof typeof FAULTS;
}

const interruption = {
  steps: fc.nat({ max: 6 }),
  fault: fc.constantFrom(...(Object.keys(FAULTS) as Interruption['fault'][]), 'crash', 'none'),
};

async function proceed(
  simulation: ChatSimulation,
  process: SimulatedProcess,
  { steps, fault }: Interruption,
): Promise<void> {
  await simulation.steps(process, steps);
  await FAULTS[fault](simulation, process);
}

/**
 * A chat message has a backup copy in a delay queue. After this many ms, the copy has returned to the task queue for
 * the first time.
 */
const COPY_RETURNS_MS = 7000;

const FAILURE = { name: 'Error', message: 'no' };

export const runEnds = fc.constantFrom<RunEnd>(
  { kind: 'succeeded' },
  { kind: 'failed', error: FAILURE },
  { kind: 'waiting' },
  { kind: 'failed', error: { ...FAILURE, httpStatus: 400 } },
  { kind: 'stopped', error: FAILURE },
);

const message = {
  conversation,
  kind: fc.constantFrom('own key', 'own key', ...KINDS),
  deadlineMs: fc.oneof(
    { weight: 5, arbitrary: fc.constant(undefined) },
    fc.constantFrom(-1000, 2000, 20_000),
  ),
};

const send = event('send', message, (simulation, { conversation, kind, deadlineMs }) => {
  simulation.send(conversation, kind, deadlineMs);
});

const sendAndTake = event(
  'send and take',
  { ...message, process: index, ...interruption },
  async (simulation, given) => {
    const process = simulation.process(given.process);
    simulation.send(given.conversation, given.kind, given.deadlineMs);
    await simulation.take(process, simulation.broker.ready.length - 1);
    await proceed(simulation, process, given);
  },
);

const repeat = event('send again', { message: index }, (simulation, { message }) => {
  const found = pick(
    simulation.messages.filter((one) => one.isDeduplicated),
    message,
  );
  if (found) simulation.publish(found);
});

const duplicate = event('duplicate in RabbitMQ', { message: index }, (simulation, { message }) => {
  const { ready } = simulation.broker;
  const found = pick(
    [...ready, ...simulation.processes.flatMap(({ unacked }) => unacked)],
    message,
  );
  if (found) simulation.duplicate(found);
});

const take = event(
  'take',
  { process: index, message: index, ...interruption },
  async (simulation, given) => {
    const { length } = simulation.broker.ready;
    if (length === 0) return;
    const process = simulation.process(given.process);
    await simulation.take(process, given.message % length);
    await proceed(simulation, process, given);
  },
);

const call = event(
  'call',
  { process: index, call: index, ...interruption },
  async (simulation, given) => {
    const process = simulation.process(given.process);
    await simulation.step(process, given.call);
    await proceed(simulation, process, given);
  },
);

const schedule = event(
  'let the debounce interval pass for one trigger',
  { process: index, ...interruption },
  async (simulation, given) => {
    await simulation.pass(DEBOUNCE_MS + 100);
    await proceed(simulation, simulation.process(given.process), given);
  },
);

const work = event('work', {}, (simulation) => simulation.work());

const debounce = event('debounce', {}, (simulation) => simulation.debounce());

/**
 * Sends a chat message during an execution, then fails that execution. This mimics Restart With All Messages, under which
 * a new message aborts the current execution.
 */
const interrupt = event(
  'write during an execution, which then fails',
  { execution: index, afterMs: fc.constantFrom(0, COPY_RETURNS_MS), ...interruption },
  async (simulation, given) => {
    const execution = pick(simulation.executionsThat('running'), given.execution);
    if (!execution) return;
    const [first] = simulation.named(namesInRun(execution.item.data as unknown as ChatData) ?? []);
    await simulation.pass(given.afterMs);
    simulation.send(first?.conversation);
    await simulation.work();
    await simulation.end(execution, { kind: 'failed', error: FAILURE });
    await proceed(simulation, execution.process, given);
  },
);

const end = event(
  'end or resume an execution',
  { execution: index, end: runEnds, ...interruption },
  async (simulation, given) => {
    const execution = pick(
      simulation.executions.filter(({ state }) => state !== 'over'),
      given.execution,
    );
    if (!execution) return;
    await simulation.end(execution, given.end);
    await proceed(simulation, execution.process, given);
  },
);

const report = event(
  'report an outcome',
  {
    execution: index,
    outcome: fc.constantFrom<NodeOutcome>(
      { kind: 'complete' },
      { kind: 'fail', error: FAILURE },
      { kind: 'retry_later', afterMs: 5000, counts: false, message: 'later' },
      { kind: 'dead_letter', message: 'enough' },
    ),
    isHeard: fc.boolean(),
  },
  async (simulation, { execution: back, outcome, isHeard }) => {
    const execution = pick(
      simulation.executions.filter(({ state }) => state !== 'over'),
      back,
    );
    if (!execution) return;
    const result = `answer ${simulation.executions.indexOf(execution)}`;
    await simulation.report(
      execution,
      outcome.kind === 'complete' ? { ...outcome, result } : outcome,
    );
    await simulation.notify(isHeard);
  },
);

const cancel = event(
  'cancel a message',
  { message: index, isHeard: fc.boolean() },
  async (simulation, given) => {
    const found = pick(
      simulation.messages.filter(({ hasOwnKey }) => hasOwnKey),
      given.message,
    );
    if (found) await simulation.cancel(found);
    await simulation.notify(given.isHeard);
  },
);

const cancelChat = event(
  'cancel a chat',
  { conversation, isScoped: fc.boolean(), isHeard: fc.boolean() },
  async (simulation, { conversation, isScoped, isHeard }) => {
    await simulation.cancelChat(conversation, isScoped);
    await simulation.notify(isHeard);
  },
);

const lookUp = event(
  'look a message and its chat up',
  { message: index },
  async (simulation, { message }) => {
    const found = pick(simulation.messages, message);
    if (found) await simulation.guarantees.checkLookups(found);
  },
);

const replay = event('replay', { deadLetter: index }, (simulation, { deadLetter }) => {
  const found = pick(simulation.broker.deadLetters, deadLetter);
  if (found) simulation.replay(found);
});

const purge = event('purge a run', { run: index }, (simulation, { run }) => {
  const found = pick(simulation.broker.ready.filter(isRepublished), run);
  if (found) simulation.purge(found);
});

const pass = event(
  'let time pass',
  {
    ms: fc.constantFrom(
      1000,
      COPY_RETURNS_MS,
      COPY_RETURNS_MS,
      LEASE_MS + 1000,
      LEASE_MS + 1000,
      6 * 60_000,
      WAIT_LIMIT_MS + 1000,
    ),
  },
  (simulation, { ms }) => simulation.pass(ms),
);

const control = event(
  'control the queue',
  { control: controls, process: index, ...interruption },
  async (simulation, given) => {
    await CONTROLS[given.control](simulation.data.redis, QUEUE_ID);
    await simulation.notify();
    await proceed(simulation, simulation.process(given.process), given);
  },
);

const failAndRelease = event(
  'fail an execution and release its retry',
  { execution: index, release: releases, ...interruption },
  async (simulation, given) => {
    const execution = pick(simulation.executionsThat('running'), given.execution);
    if (!execution) return;
    await simulation.end(execution, UNAVAILABLE);
    await simulation.work();
    await CONTROLS[given.release](simulation.data.redis, QUEUE_ID);
    await simulation.notify();
    await proceed(simulation, execution.process, given);
  },
);

export const events: fc.Arbitrary<ChatEvent> = fc.oneof(
  weighted(8, send),
  weighted(14, sendAndTake),
  weighted(3, repeat),
  weighted(2, duplicate),
  weighted(12, take),
  weighted(6, call),
  weighted(9, schedule),
  weighted(6, work),
  weighted(12, debounce),
  weighted(14, end),
  weighted(5, interrupt),
  weighted(4, report),
  weighted(3, cancel),
  weighted(1, cancelChat),
  weighted(4, lookUp),
  weighted(8, control),
  weighted(5, failAndRelease),
  weighted(2, replay),
  weighted(1, purge),
  weighted(6, pass),
);

export const eventsWithDataLoss: fc.Arbitrary<ChatEvent> = fc.oneof(
  weighted(20, events),
  weighted(
    1,
    event('empty Redis', {}, (simulation) => simulation.emptyRedis()),
  ),
  weighted(
    2,
    event('snapshot Redis', {}, (simulation) => simulation.snapshotRedis()),
  ),
  weighted(
    2,
    event('rewind Redis', {}, (simulation) => simulation.rewindRedis()),
  ),
);

import type { Json } from '../../../../src/core/json';
import { delayQueueName, laneOf, UNDELIVERABLE } from '../../../../src/domain/names';
import { queueIdOfQueue } from '../../../../src/queues/queues';
import { withRedis } from '../../../../src/redis/client';
import { getTask } from '../../../../src/tasks/getTask';
import type { Receiver } from '../../../support/receiver';
import type { World } from '../../../support/world';
import type { Journal } from './journal';
import { MAX_SPILL_LANES, QUEUE } from './plan';

/* Checks of the state that a scenario must reach once its faults have stopped. Each returns what is still missing. */

interface End {
  readonly state: 'done' | 'dead_lettered';
  readonly result?: Json | undefined;
}

/** How the run of a message has ended, according to the workflow. */
function endOf(journal: Journal, id: string): End | undefined {
  const answer = journal.answerOf(id);
  if (answer) return { state: 'done', result: answer.result };
  return journal.attemptsOf(id).at(-1)?.isRejected ? { state: 'dead_lettered' } : undefined;
}

/** The task whose end is the callback of a message: the last successor after Fan Out and Hand Off. */
function lastSuccessorOf(journal: Journal, id: string): string {
  const successor = journal.answerOf(id)?.successor;
  return successor === undefined ? id : lastSuccessorOf(journal, successor);
}

/** Messages that are neither answered nor dead-lettered, or whose successor is neither. */
export function unfinished(journal: Journal): string[] {
  return [...journal.sent.keys()]
    .map((id) => lastSuccessorOf(journal, id))
    .flatMap((id) => (endOf(journal, id) ? [] : `${id} has not ended`));
}

/** Nothing is lost. Redis loses groups when it is emptied, so joins are not required here. */
export function unanswered(journal: Journal): string[] {
  const handedOff = journal.attempts
    .flatMap(({ answer }) => answer?.successor ?? [])
    .filter((id) => journal.handedOff.has(id));
  return [...journal.sent.keys(), ...handedOff].flatMap((id) =>
    journal.answerOf(id) ? [] : `${id} was not answered`,
  );
}

const mismatch = (what: string, actual: object | undefined, expected: object | undefined) =>
  JSON.stringify(actual) === JSON.stringify(expected)
    ? []
    : [`${what} is ${JSON.stringify(actual)}, not ${JSON.stringify(expected)}`];

/** Task: Get with the key of a message shows the end of its run. A key made from the content names several messages. */
export function wrongStatuses(world: World, journal: Journal): Promise<string[]> {
  return withRedis(world.redis, async (redis) => {
    const queueId = await queueIdOfQueue(redis, QUEUE);
    const messages = [...journal.sent.values()].filter((one) => !one.isKeyedByContent);
    const checking = messages.map(async ({ id }) => {
      const { state, result } = await getTask(redis, { queueId, key: id });
      return mismatch(`the status of ${id}`, { state, result }, endOf(journal, id));
    });
    return (await Promise.all(checking)).flat();
  });
}

/** The sender of a message is told the end of its run, and nothing else but a dead letter before the replay. */
export function wrongCallbacks(receiver: Receiver, journal: Journal): string[] {
  return [...journal.sent.keys()].flatMap((id) => {
    const expected = endOf(journal, lastSuccessorOf(journal, id));
    const wasRejected = [id, lastSuccessorOf(journal, id)].some((one) =>
      journal.attemptsOf(one).some(({ isRejected }) => isRejected),
    );
    const calls = receiver.calls
      .filter(({ json }) => json.task_id === id)
      .map(({ json: { state, result } }) => ({ state, result }))
      .filter(
        ({ state }) => !wasRejected || state !== 'dead_lettered' || state === expected?.state,
      );
    if (calls.length === 0) return `${id} had no callback`;
    return calls.flatMap((call) => mismatch(`the callback of ${id}`, call, expected));
  });
}

/** Lanes of two Fair Queues with priorities, and the spill lanes. */
const MAX_LANES = 4 + MAX_SPILL_LANES;
/** The delay queues up to 2^12 x 100 ms hold retries and copies of messages. Wait limits of days are above them. */
const DELAY_LEVELS = 13;

/** Messages that are left in RabbitMQ. A copy that is still delayed could yet be answered a second time. */
export async function undrained({ plain }: World): Promise<string[]> {
  const lanes = Array.from({ length: MAX_LANES }, (_, lane) => laneOf(QUEUE, lane));
  // From the longest delay to the lanes, which is the way that the messages take.
  const delays = Array.from({ length: DELAY_LEVELS }, (_, level) => [
    delayQueueName(level, 'ordinary'),
    delayQueueName(level, 'urgent'),
  ]).reverse();
  for (const queue of [...delays.flat(), UNDELIVERABLE, QUEUE, ...lanes]) {
    if (!(await plain.exists(queue))) continue;
    const left = (await plain.depth(queue)).ready + (await plain.unacked(queue));
    if (left > 0) return [`${queue} still has ${left} messages`];
  }
  return [];
}

/** The registry of queues and the signing keys. Their number does not grow with the traffic. */
const PERMANENT = /:(counts|queues|queue-reports|clusters|signing-keys|topologies|lanes)$/;

export async function keysWithoutExpiry({ keys }: World): Promise<string[]> {
  const all = (await keys.keys()).filter((key) => !PERMANENT.test(key));
  const ttls = await Promise.all(all.map((key) => keys.client.pttl(key)));
  return all.flatMap((key, index) => (ttls[index] === -1 ? `${key} never expires` : []));
}

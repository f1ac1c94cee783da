import type { Json } from '../../../../src/base/core/json';
import { delayQueueName, laneOf, UNDELIVERABLE } from '../../../../src/base/domain/names';
import { queueIdOfQueue } from '../../../../src/engine/queues/queues';
import { withRedis } from '../../../../src/base/redis/client';
import { getTask } from '../../../../src';
import type { Receiver } from '../../../support/mocks/receiver';
import type { World } from '../../../support/engine/world';
import type { Journal } from './journal';
import { MAX_OVERFLOW_QUEUES, QUEUE } from './plan';

/* Checks of the state that a scenario must reach once its faults have stopped. Each returns what is still missing. */

interface End {
  readonly state: 'done' | 'dead_lettered';
  readonly result?: Json | undefined;
}

/** Returns the final state of a message's run as the workflow recorded it, or `undefined` if the run has not ended. */
function endOf(journal: Journal, id: string): End | undefined {
  const answer = journal.answerOf(id);
  if (answer) return { state: 'done', result: answer.result };
  return journal.attemptsOf(id).at(-1)?.isRejected ? { state: 'dead_lettered' } : undefined;
}

/**
 * Returns the ID of the task whose result is sent in a message's callback. Fan Out and Hand Off pass the callback on to
 * a new task, so this follows the chain to its end.
 */
function lastSuccessorOf(journal: Journal, id: string): string {
  const successor = journal.answerOf(id)?.successor;
  return successor === undefined ? id : lastSuccessorOf(journal, successor);
}

/** Reports the messages whose task, or its last successor, is neither done nor dead-lettered. */
export function unfinished(journal: Journal): string[] {
  return [...journal.sent.keys()]
    .map((id) => lastSuccessorOf(journal, id))
    .flatMap((id) => (endOf(journal, id) ? [] : `${id} has not ended`));
}

/**
 * Reports the chat messages that the workflow never answered. Join tasks are not checked, because a scenario may flush
 * Redis, which deletes their fan-out groups.
 */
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

/**
 * Looks up each chat message with Task: Get and reports any wrong status. The status must be the final state of the
 * task that handled the message. Messages keyed by a content hash are skipped, because their keys are not unique.
 */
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

/**
 * Reports missing or wrong callbacks. A callback must carry its task's final state. If the task was dead-lettered and
 * then replayed, an additional `dead_lettered` callback is allowed.
 */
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

/**
 * The most lane queues (`<queue>.lane.<n>`) that a scenario can have: two fair queues with two priorities each, plus
 * the overflow queues.
 */
const MAX_LANES = 4 + MAX_OVERFLOW_QUEUES;
/**
 * How many delay queue levels to check. Levels up to 2^12 x 100 ms hold retries and backup copies of chat messages.
 * Higher levels hold the timeout messages of Wait nodes, which stay for days.
 */
const DELAY_LEVELS = 13;

/**
 * Reports the messages left in RabbitMQ. This includes the delay queues, where a backup copy of a chat message could
 * still cause a duplicate answer later.
 */
export async function undrained({ plain }: World): Promise<string[]> {
  const lanes = Array.from({ length: MAX_LANES }, (_, lane) => laneOf(QUEUE, lane));
  // Check the queues in the direction that messages move, longest delay first, so that a moving message is not missed.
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

/** The Redis keys that may have no TTL: counters, queue registries and signing keys. They do not grow with traffic. */
const PERMANENT = /:(counts|queues|queue-reports|clusters|signing-keys|topologies|lanes)$/;

export async function keysWithoutExpiry({ keys }: World): Promise<string[]> {
  const all = (await keys.keys()).filter((key) => !PERMANENT.test(key));
  const ttls = await Promise.all(all.map((key) => keys.client.pttl(key)));
  return all.flatMap((key, index) => (ttls[index] === -1 ? `${key} never expires` : []));
}

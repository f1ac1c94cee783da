import { type DeadLetterVisitor, scanDeadLetters } from '../../../../src/engine/deadLetters/scan';
import { DEAD, queueOf } from '../../../support/engine/deadLetters';
import { useServers } from '../../../support/engine/world';

const world = useServers();

/**
 * The number of dead letters to ack in one burst. RabbitMQ starts to buffer commands for a quorum queue once 32 are
 * pending, and this number is well above that threshold.
 */
const ACKED = 150;

const publish = (ids: readonly string[]) =>
  Promise.all(ids.map((messageId) => world.plain.publish(DEAD, {}, { messageId })));

beforeEach(async () => {
  await (await world.consume({})).close();
  await publish(Array.from({ length: ACKED }, (_, index) => `${index}`));
});

/**
 * Returns a visitor that receives the first `ACKED` dead letters, calls `interfere`, and acks them all at once when the
 * scan ends.
 */
function ackInBurst(interfere: () => unknown): DeadLetterVisitor {
  const acks: (() => void)[] = [];
  return {
    async onDeadLetter(_delivery, ack) {
      if (acks.push(ack) < ACKED) return true;
      await interfere();
      return false;
    },
    idle: async () => acks.forEach((ack) => ack()),
  };
}

async function remainingIds(count: number): Promise<unknown[]> {
  await world.plain.waitForUnacked(DEAD, 0);
  await world.plain.waitForDepth(DEAD, count);
  const ids: unknown[] = [];
  await scanDeadLetters(queueOf(world), {
    onDeadLetter: ({ properties }) => ids.push(properties.messageId) > 0,
  });
  return ids;
}

describe('acknowledged dead letters do not return to the queue', () => {
  test.each([
    ['another client consumes the remaining messages', () => world.plain.take(DEAD, 1)],
    ['the remaining messages are purged', () => world.plain.channel.purgeQueue(DEAD)],
  ])('when %s', async (_case, removeRest) => {
    await publish(['a']);
    await scanDeadLetters(queueOf(world), ackInBurst(removeRest));
    expect(await remainingIds(0)).toEqual([]);
  });

  test.each([
    ['before the last message', ['a', 'b', 'c']],
    ['at the last message', []],
  ])('when the scan is aborted %s', async (_case, rest) => {
    await publish(rest);
    const stop = new AbortController();
    const visitor = ackInBurst(() => stop.abort());
    await scanDeadLetters(queueOf(world), { ...visitor, signal: stop.signal });
    expect((await remainingIds(rest.length)).sort()).toEqual(rest);
  });

  test('when new dead letters arrive during the scan', async () => {
    await publish(['a', 'b']);
    const visitor = ackInBurst(() => publish(['c', 'd', 'e']));
    await scanDeadLetters(queueOf(world), visitor);
    expect(await remainingIds(5)).toEqual(['a', 'b', 'c', 'd', 'e']);
  });
});

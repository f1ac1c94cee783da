import { connect } from 'amqplib';
import { useServers } from '../../../support/engine/world';

const world = useServers();

test("the tests' plain client counts the unacked messages of queues that are still being declared", async () => {
  const connection = await connect(world.vhostUrl);
  const countWhileDeclaring = async (queue: string) => {
    const channel = await connection.createChannel();
    const declared = channel.assertQueue(queue, { arguments: { 'x-queue-type': 'quorum' } });
    // Poll without a pause, because a new queue lacks a leader for only a few milliseconds.
    while (!(await world.plain.exists(queue)));
    const [count] = await Promise.all([world.plain.unacked(queue), declared]);
    return count;
  };
  // Declare many queues at once, because on an idle broker a queue has its leader before it can be read.
  const queues = Array.from({ length: 20 }, (_, n) => `new-${n}`);
  try {
    expect(await Promise.all(queues.map(countWhileDeclaring))).toEqual(queues.map(() => 0));
  } finally {
    await connection.close();
  }
});

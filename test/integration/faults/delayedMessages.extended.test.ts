import { connect } from 'amqplib';

import { startRabbitMq } from '../../support/servers/rabbitMq';
import { ensureDelayQueues, publishDelayed, takeDelayed } from '../engine/consumer/queueDelays';

test('delayed messages survive a crash of RabbitMQ', async () => {
  // Shorten the confirm timeout, as docs/reference/operations/servers.md recommends. With the default, a message that
  // becomes due while RabbitMQ is starting is delayed by minutes.
  const settings = { dead_letter_worker_publisher_confirm_timeout: 500 };
  const rabbit = await startRabbitMq({ settings });
  try {
    await ensureDelayQueues(rabbit.url, 'work', 6000);
    await ensureDelayQueues(rabbit.url, 'warm', 6000);
    const before = await connect(rabbit.url);
    before.on('error', () => undefined);
    // Pass one message through the delay queues first, because RabbitMQ 3.10 loses a queue that was declared just
    // before a crash (docs/development/design.md#queues).
    const first = await connect(rabbit.url);
    const through = takeDelayed(first, 'warm', 1);
    await publishDelayed(before, 'warm', [1500]);
    await through;
    await first.close();
    await publishDelayed(before, 'work', [100, 3000, 6000]);
    await rabbit.kill();
    await rabbit.start();
    const after = await connect(rabbit.url);
    const came = await takeDelayed(after, 'work', 3);
    expect(came.map(({ askedMs }) => askedMs).sort((a, b) => a - b)).toEqual([100, 3000, 6000]);
    await after.close();
  } finally {
    await rabbit.stop();
  }
});

import { connect } from 'amqplib';

import { startRabbitMq } from '../../support/servers/rabbitMq';
import { evaluate } from '../../support/servers/rabbitMqConsole';
import { eventually } from '../../support/time/until';

const deadLettersTo = (queue: string) => ({
  arguments: {
    'x-queue-type': 'quorum',
    'x-overflow': 'reject-publish',
    'x-dead-letter-strategy': 'at-least-once',
    'x-dead-letter-exchange': '',
    'x-dead-letter-routing-key': queue,
    'x-message-ttl': 1,
  },
});

test('a test broker still delivers delayed messages after two of its dead-letter workers have crashed', async () => {
  const broker = await startRabbitMq();
  try {
    const ask = (code: string) => evaluate(broker.node.consolePort, code);
    const connection = await connect(broker.url);
    const channel = await connection.createChannel();
    await channel.assertQueue('arrived');
    for (const queue of ['a', 'b']) await channel.assertQueue(queue, deadLettersTo('arrived'));
    const workers = 'supervisor:which_children(rabbit_fifo_dlx_sup)';
    const haveStarted = async () => expect(await ask(`length(${workers})`)).toBe('2');
    await eventually(haveStarted);

    await ask(`[exit(Worker, kill) || {_, Worker, _, _} <- ${workers}], timer:sleep(100)`);
    await eventually(haveStarted);
    await channel.assertQueue('later', deadLettersTo('arrived'));
    for (const queue of ['a', 'b', 'later']) channel.sendToQueue(queue, Buffer.from(queue));
    await eventually(async () =>
      expect((await channel.checkQueue('arrived')).messageCount).toBe(3),
    );
    await connection.close();
  } finally {
    await broker.stop();
  }
});

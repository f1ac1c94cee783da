import { setTimeout as delay } from 'node:timers/promises';

import { brokerSchema } from '../../../src/base/domain/settings';
import { startServer, type Server } from '../../../src/server/server';
import { connectPlainBroker } from '../../support/clients/plainRabbitmq';
import { TestHost, useServers } from '../../support/engine/world';
import { startRabbitMq } from '../../support/servers/rabbitMq';
import { eventually } from '../../support/time/until';

const KEY = 'a-key-of-sixteen-characters';

const world = useServers();

test('every task accepted with HTTP 202 runs exactly once, even if RabbitMQ is killed and restarted under load', async () => {
  const rabbit = await startRabbitMq();
  let server: Server | undefined;
  let stopped = false;
  try {
    const vhostUrl = await rabbit.newVhost('own');
    const hosts = [{ host: '127.0.0.1', port: rabbit.port }];
    const broker = brokerSchema.parse({ hosts, vhost: 'own' });
    await (await world.consume({}, new TestHost(), { broker })).close();
    server = await startServer({
      broker,
      redis: world.redis,
      intake: { queues: { work: {} }, clients: { shop: { key_env: 'KEY' } } },
      env: { KEY },
      listen: { host: '127.0.0.1', port: 0 },
      log: () => undefined,
    });
    const url = `${server.url}/tasks/work`;
    const accepted = new Set<string>();
    const statuses = new Set<number>();
    const send = async (key: string) => {
      const response = await fetch(url, {
        method: 'POST',
        headers: { authorization: `Bearer ${KEY}`, 'idempotency-key': key },
        body: JSON.stringify({ intent: 'summarize' }),
      });
      await response.text();
      return response;
    };
    let next = 0;
    const client = async () => {
      while (!stopped) {
        const key = `task-${(next += 1)}`;
        // Like a real client, retry with the same idempotency key until the task is accepted. Without the pause, the
        // retries would take the CPU time that RabbitMQ needs to restart.
        while (!accepted.has(key) && !stopped) {
          const { status } = await send(key);
          statuses.add(status);
          if (status === 202) accepted.add(key);
          else await delay(250);
        }
      }
    };
    const clients = Array.from({ length: 20 }, client);
    const reached = (count: number) =>
      eventually(() => expect(accepted.size).toBeGreaterThanOrEqual(count));
    await reached(200);
    await rabbit.kill();
    await eventually(() => expect(statuses).toContain(503));
    await rabbit.start();
    // The kill only sometimes falls between a message and its confirm, so repeat a request to be sure of a duplicate.
    await eventually(async () => expect((await send('task-1')).status).toBe(202));
    await reached(accepted.size + 200);
    stopped = true;
    await Promise.all(clients);
    expect([...statuses].sort()).toEqual([202, 503]);

    const plain = await connectPlainBroker(vhostUrl, rabbit.node);
    const { ready: messages } = await plain.depth('work').finally(() => plain.close());
    const { host, settled } = await world.consume({ prefetch: 100 }, new TestHost(), { broker });
    await settled(messages);
    const ran = host.runs.flatMap(({ items }) => items.map(({ task_id }) => task_id));
    expect([...accepted].filter((key) => !ran.includes(key))).toEqual([]);
    expect(new Set(ran).size).toBe(ran.length);
    expect(messages).toBeGreaterThan(ran.length);
  } finally {
    stopped = true;
    await server?.close();
    await rabbit.stop();
  }
});
